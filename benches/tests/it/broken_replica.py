"""The example of `new --language python`, with the mistake that the first argument names.

With a second argument, the mistake is made only in clusters of that size, which the first trial does not use.
"""

import os
import random
import subprocess
import sys
import time

from main import ACCEPT, Backup
from replica import Input, Kind, Tag, serve

FRAMES = os.dup(1)


class Broken(Backup):
    def step(self, event: Input) -> None:
        if event.tag == Tag.REQUEST and sys.argv[2:] in ([], [str(self.host.replicas)]):
            print("about to fail", file=sys.stderr, flush=True)
            self.fail(sys.argv[1])
            if sys.argv[1] == "truncate":
                event = event._replace(data=event.data[:8])
        super().step(event)

    def fail(self, mistake: str) -> None:
        if mistake == "rubbish":
            os.write(FRAMES, b"hi\n")
        elif mistake == "huge":
            os.write(FRAMES, b"CBF1\xff\xff\xff\xff")
        elif mistake == "exit":
            sys.exit(7)
        elif mistake == "daemon":
            subprocess.Popen(["sleep", "600"], start_new_session=True, pass_fds=[FRAMES])
            os._exit(7)
        elif mistake == "killed":
            os.kill(os.getpid(), 9)
        elif mistake == "abort":
            print("the cause")
            os.abort()
        elif mistake == "nobody":
            self.host.send(99, ACCEPT, b"")
        elif mistake == "restore":
            self.host.restore(b"junk")
        elif mistake == "random":
            self.host.set_timer(0, random.getrandbits(50))
        elif mistake == "hang":
            helper = subprocess.Popen(["sleep", "600"])
            with open("pids", "w") as pids:
                print(os.getpid(), helper.pid, file=pids)
            time.sleep(600)


serve([("Accept", Kind.PROTOCOL), ("Accepted", Kind.PROTOCOL)], Broken)

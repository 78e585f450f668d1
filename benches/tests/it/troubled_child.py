#!/usr/bin/env python3
"""Plays every kind of child process, and fails at the stage and in the way that the file `trouble` names.

The first argument is the role. At all other stages the child does its work.
"""

import os
import subprocess
import sys
import time
from pathlib import Path

STAGE, TROUBLE = Path("trouble").read_text().split(", ")
FLOOD = "goroutine 1 [running]:\n" * 10_000 + "x" * 200_000 + "\n"


def reach(stage: str) -> None:
    """Fails if the trouble is at this stage. The file `reached` then lists the processes that must end."""
    if stage != STAGE:
        return
    flood = FLOOD if TROUBLE == "Floods" else ""
    text = f"{flood}\x1b]0;title\x07\x1b[31mpanic: the cause\x1b[0m\n{flood}the last line"
    print(text, file=sys.stderr, flush=True)
    # The helper leaves the process group, and keeps the pipes open.
    helper = subprocess.Popen(["sleep", "6000"], start_new_session=True)
    Path(f"{os.getpid()}").write_text(f"{os.getpid()} {helper.pid}")
    os.rename(f"{os.getpid()}", "reached")
    if TROUBLE in ("Hangs", "Outlives"):
        time.sleep(6000)
    os._exit(7)


def replica() -> None:
    """Serves the example of `new --language python`. The trial before each command has three replicas."""
    sys.path.insert(0, "example")
    from main import Backup
    from replica import Input, Kind, Tag, serve

    class Troubled(Backup):
        def step(self, event: Input) -> None:
            if event.tag == Tag.REQUEST:
                reach("replica trial" if self.host.replicas == 3 else "replica run")
            super().step(event)

    reach("replica start")
    serve([("Accept", Kind.PROTOCOL), ("Accepted", Kind.PROTOCOL)], Troubled)


def server(node: str, folder: str, host: str, port: str, first_port: str) -> None:
    """Serves the line protocol. Node 0 leads, and all nodes share one file as their log."""
    import asyncio  # The import is slow, and no other role needs it.

    log, started = Path(f"log-{first_port}"), Path(folder, "started")
    log.touch()
    source, commands = log.open("rb", buffering=0), list[bytes]()
    unended = bytearray()
    if started.exists():
        reach("server restart")
    elif node == "0":
        reach("server start")
    started.touch()

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while line := await reader.readline():
            number, verb, *command = line.decode().split()
            *new, rest = (bytes(unended) + source.read()).split(b"\n")
            unended[:] = rest
            commands.extend(new)
            count, answers = len(commands), ["ok"]
            if verb == "status":
                answers = [f"ok 0 1 {count}"]
            elif verb == "read_back":
                if node == "0" and count > 5:
                    reach("server read-back")
                answers = [f"entry {slot} {one.decode()}" for slot, one in enumerate(commands)] + answers
            elif node != "0":
                answers = ["refused not the leader"]
            else:
                if count > 5:
                    reach("server load")
                with log.open("a") as file:
                    print(command[0], file=file)
            writer.write("".join(f"{number} {one}\n" for one in answers).encode())

    async def listen() -> None:
        await (await asyncio.start_server(answer, host, port)).serve_forever()

    asyncio.run(listen())


# The request for a block comes on standard input.
ROLE = sys.argv[1] if sys.argv[1:] else "block"
if ROLE == "replica":
    replica()
elif ROLE == "server":
    server(*sys.argv[2:])
else:
    reach(ROLE)
    LISTING = '{"protocols": [{"name": "raft-rs", "closed_loop": true, "settings": {}}]}'
    print(LISTING if ROLE == "list" else "1.2.3")

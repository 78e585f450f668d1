"""PySyncObj, with its TCP transport and its journal, as a server with the line protocol of consensus-bench."""

import argparse
import asyncio
from functools import partial
from pathlib import Path

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated

# After these failures a command is in no log. After any other it may still be committed.
NOT_APPENDED = {FAIL_REASON.QUEUE_FULL, FAIL_REASON.MISSING_LEADER, FAIL_REASON.REQUEST_DENIED}


class Commands(SyncObj):  # type: ignore[misc]  # The library has no type annotations.
    """The state machine. Commands stay in their text form."""

    def __init__(self, address: str, peers: list[str], configuration: SyncObjConf) -> None:
        super().__init__(address, peers, configuration)
        self.applied: list[str] = []

    @replicated  # type: ignore[untyped-decorator]
    def append(self, command: str) -> None:
        self.applied.append(command)


class Server:
    def __init__(self, arguments: argparse.Namespace) -> None:
        self.peers: list[str] = arguments.peers.split(",")
        self.address: str = self.peers[arguments.id]
        election_s = arguments.election_ms / 1000
        configuration = SyncObjConf(
            bindAddress=arguments.listen,
            journalFile=str(arguments.folder / "journal"),
            fullDumpFile=str(arguments.folder / "dump"),
            appendEntriesPeriod=arguments.heartbeat_ms / 1000,
            appendEntriesUseBatch=arguments.batch == 1,
            raftMinTimeout=election_s,
            raftMaxTimeout=2 * election_s,
            connectionTimeout=max(3.5, 2 * election_s),
            # With the default of 5 s, a cluster whose nodes start one after the other waits that long.
            connectionRetryTime=election_s,
            commandsWaitLeader=False,
            autoTick=False,
        )
        self.commands = Commands(self.address, self.peers, configuration)

    def leader(self) -> str | None:
        node = self.commands._getLeader()
        return None if node is None else str(node.address)

    def answer(self, number: str, verb: str, argument: str, writer: asyncio.StreamWriter) -> None:
        def reply(answer: str) -> None:
            if not writer.is_closing():
                writer.write(f"{number} {answer}\n".encode())

        def appended(_result: None, reason: int) -> None:
            outcome = "refused" if reason in NOT_APPENDED else "unknown"
            answer = "ok" if reason == FAIL_REASON.SUCCESS else f"{outcome} failure {reason}"
            loop.call_soon_threadsafe(reply, answer)

        loop, leader = asyncio.get_running_loop(), self.leader()
        if verb == "append" and leader == self.address:
            self.commands.append(argument, callback=appended)
        elif verb == "append":
            reply("refused not the leader")
        elif verb == "status":
            who = "-" if leader is None else self.peers.index(leader)
            reply(f"ok {who} {self.commands._getTerm()} {len(self.commands.applied)}")
        elif verb == "read_back":
            for slot, command in enumerate(self.commands.applied[:]):
                reply(f"entry {slot} {command}")
            reply("ok")
        else:
            reply("refused no such request")

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while (line := await reader.readline()).endswith(b"\n"):
                number, verb, argument, *_ = *line.decode().split(), ""
                self.answer(number, verb, argument, writer)
        except ConnectionError:
            pass
        finally:
            writer.close()

    def tick(self) -> None:
        """The library's own thread would start before `applied` exists, and load a snapshot too early."""
        while True:
            self.commands.doTick(self.commands.conf.autoTickPeriod)


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    required = partial(parser.add_argument, required=True)
    required("--id", type=int, help="the position of this node among the peers")
    required("--folder", type=Path, help="the folder for the journal and the snapshot")
    required("--clients", help="the address to listen on for clients")
    required("--listen", help="the address to listen on for peers")
    required("--peers", help="the addresses of all nodes")
    required("--heartbeat-ms", type=float)
    required("--election-ms", type=float, help="the shortest silence before an election")
    required("--batch", type=int, help="1: commands are sent with the next heartbeat")
    arguments = parser.parse_args()
    server = Server(arguments)
    host, _, port = arguments.clients.rpartition(":")
    async with await asyncio.start_server(server.serve, host, int(port), limit=1 << 28):
        await asyncio.to_thread(server.tick)


if __name__ == "__main__":
    asyncio.run(main())

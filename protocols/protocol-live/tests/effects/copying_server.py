"""A log in which node 0 leads and acknowledges at once. The first argument says how the others get its commands.

Usage: WAY ID FOLDER CLIENT_ADDRESS PEER_ADDRESS PEERS

proxy:   on one connection to the address in PEERS
direct:  on one connection to the leader's own address
file:    from a file that the leader writes
mixed:   from that file, while heartbeats go to the address in PEERS

After a comma, WAY may name a flaw. Node 2 then exits when it has 60 commands.

none:    no flaw
later:   no flaw, and node 2 exits only at 200 commands
swaps:   the leader reads two commands back in the wrong order
forgets: no node reads the first command back
doubts:  the leader gives the tenth command an unknown outcome
"""

import asyncio
import contextlib
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path

WAY, ID, FOLDER, CLIENTS, LISTEN, PEERS = sys.argv[1:]
WAY, _, FLAW = WAY.partition(",")
SHARED = Path(FOLDER).parent
commands: list[bytes] = []


async def lead(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    async for held in reader:
        writer.write(b" ".join(commands[int(held) :] if WAY != "mixed" else []) + b"\n")


async def follow() -> None:
    address = (SHARED / "address").read_text() if WAY == "direct" else PEERS.split(",")[0]
    host, _, port = address.rpartition(":")
    reader, writer = await asyncio.open_connection(host, int(port), limit=1 << 26)
    while not reader.at_eof():
        writer.write(b"%1000d\n" % len(commands))
        commands.extend((await reader.readline()).split())
        if FLAW and ID == "2" and len(commands) >= (200 if FLAW == "later" else 60):
            sys.exit("error: the disk is damaged")
        await asyncio.sleep(0.01)


async def read_file() -> None:
    commands[:] = (SHARED / "log").read_bytes().split(b"\n")[:-1]


async def repeat(step: Callable[[], Awaitable[None]]) -> None:
    while True:
        with contextlib.suppress(OSError, ValueError):
            await step()
        await asyncio.sleep(0.01)


async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    async for line in reader:
        number, verb, *command = line.split()
        reply = b"ok"
        if verb == b"status":
            reply = b"ok 0 1 %d" % len(commands)
        elif verb == b"read_back":
            shown = commands[1::-1] + commands[2:] if (FLAW, ID) == ("swaps", "0") else commands
            shown = shown[1:] if FLAW == "forgets" else shown
            writer.writelines(b"%s entry %d %s\n" % (number, *entry) for entry in enumerate(shown))
        elif ID != "0":
            reply = b"refused node 0 leads"
        else:
            commands.extend(command)
            if FLAW == "doubts" and len(commands) == 10:
                reply = b"unknown it may be lost"
            if WAY in ("file", "mixed"):
                with (SHARED / "log").open("ab") as log:
                    log.write(command[0] + b"\n")
        writer.write(b"%s %s\n" % (number, reply))


async def main() -> None:
    for handler, address in [(lead, LISTEN), (serve, CLIENTS)]:
        host, port = address.rsplit(":", 1)
        await asyncio.start_server(handler, host, int(port))
    if ID == "0" and WAY == "direct":
        (SHARED / "address").write_text(LISTEN)
    steps = {"file": [read_file], "mixed": [read_file, follow]}.get(WAY, [follow])
    await asyncio.gather(asyncio.Event().wait(), *map(repeat, steps if ID != "0" else []))


asyncio.run(main())

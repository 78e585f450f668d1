"""A replicated log in which node 0 always leads. The first argument says how each node makes a command durable.

Usage: MODE ID FOLDER CLIENT_ADDRESS PEER_ADDRESS PEERS
"""

import asyncio
import os
import sys

MODE, ID, FOLDER, CLIENTS, LISTEN, PEERS = sys.argv[1:]
FILE = os.open(f"{FOLDER}/lóg", os.O_WRONLY | os.O_CREAT | os.O_APPEND | (os.O_DSYNC if MODE == "dsync" else 0))
# The time after which the leader acknowledges without a follower, in the modes that do so.
PATIENCE_S = {"alone": 0, "hasty": 0, "gives-up": 3}
commands: list[bytes] = []
followers: list[asyncio.StreamWriter] = []
copied: dict[int, asyncio.Event] = {}


def append(command: bytes) -> None:
    commands.append(command)
    if MODE == "flag":
        os.pwritev(FILE, [command], 0, os.RWF_DSYNC)
        return
    if MODE in ("new-files", "segments"):
        file = os.open(
            f"{FOLDER}/{len(commands) // (102 if MODE == 'segments' else 1)}", os.O_WRONLY | os.O_CREAT | os.O_SYNC
        )
        os.write(file, command)
        os.close(file)
    os.write(FILE, command)
    if MODE == "late":
        asyncio.get_running_loop().call_later(0.05, os.fsync, FILE)
    elif MODE in ("fsync", "hasty") or (MODE == "leader" and ID == "0"):
        os.fsync(FILE)
        os.fsync(FILE)


async def follow(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    async for line in reader:
        append(line.strip())
        writer.write(b"%d\n" % len(commands))


async def replicate(peer: str) -> None:
    host, port = peer.rsplit(":", 1)
    while True:
        try:
            reader, writer = await asyncio.open_connection(host, int(port))
            writer.writelines(command + b"\n" for command in commands)
            followers.append(writer)
            async for line in reader:
                copied[int(line)].set()
            followers.remove(writer)
        except OSError:
            pass
        await asyncio.sleep(0.02)


async def answer(request: list[bytes], writer: asyncio.StreamWriter) -> None:
    number, verb, reply = request[0], request[1], b"ok"
    if verb == b"status":
        reply = b"ok 0 1 %d" % len(commands)
    elif verb == b"read_back":
        writer.writelines(b"%s entry %d %s\n" % (number, *entry) for entry in enumerate(commands))
    elif ID != "0":
        reply = b"refused node 0 leads"
    else:
        append(request[2])
        done = copied[len(commands)] = asyncio.Event()
        for follower in followers:
            follower.write(request[2] + b"\n")
        if MODE in PATIENCE_S:
            asyncio.get_running_loop().call_later(PATIENCE_S[MODE], done.set)
        await done.wait()
    writer.write(b"%s %s\n" % (number, reply))


async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    answers = [asyncio.create_task(answer(line.split(), writer)) async for line in reader]
    await asyncio.gather(*answers)


async def main() -> None:
    for handler, address in [(serve, CLIENTS), (follow, LISTEN)]:
        host, port = address.rsplit(":", 1)
        await asyncio.start_server(handler, host, int(port))
    await asyncio.gather(asyncio.Event().wait(), *map(replicate, PEERS.split(",")[1:] if ID == "0" else []))


asyncio.run(main())

#!/usr/bin/env python3
"""Measures how long one costly client holds up another: benches/stalls.py ZKCTL [--fronts N] [--rounds N].

While each case runs on a standalone server, a second client asks again and again whether `/` exists. The table has the most
CPU time that the server spent during one such request (the median of the rounds), and the server's resident memory afterwards.
"""

import argparse
import multiprocessing
import random
import resource
import selectors
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path
from struct import pack

CREATE, EXISTS, GET, SET, MULTI, MULTI_READ, AUTH, SET_WATCHES, ADD_WATCH, CLOSE = 1, 3, 4, 5, 14, 22, 100, 101, 106, -11
EPHEMERAL = RECURSIVE = 1
# The length of a watch event without its path.
EVENT = 32

Case = tuple[str, Callable[[], object]]


def sized(value: str | bytes) -> bytes:
    raw = value.encode() if isinstance(value, str) else value
    return pack(">i", len(raw)) + raw


def create(path: str, data: bytes = b"", flags: int = 0, ips: list[str] | None = None) -> bytes:
    acl = [("ip", ip) for ip in ips] if ips else [("world", "anyone")]
    entries = b"".join(pack(">i", 31) + sized(scheme) + sized(name) for scheme, name in acl)
    return sized(path) + sized(data) + pack(">i", len(acl)) + entries + pack(">i", flags)


def multi(op: int, bodies: list[bytes]) -> bytes:
    return b"".join(pack(">i?i", op, False, -1) + body for body in bodies) + pack(">i?i", -1, True, -1)


def sets(path: str, count: int) -> bytes:
    return multi(SET, [sized(path) + sized("") + pack(">i", -1)] * count)


def gets(path: str, count: int) -> bytes:
    return multi(GET, [sized(path) + b"\0"] * count)


class Client:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.sendall(sized(pack(">iqiq", 0, 0, 600_000, 0) + sized(bytes(16))))
        self.frame()

    def read(self, count: int) -> bytes:
        got = bytearray()
        while len(got) < count:
            more = self.socket.recv(count - len(got))
            if not more:
                raise ConnectionError("the server has closed the connection")
            got += more
        return bytes(got)

    def frame(self) -> bytes:
        return self.read(int.from_bytes(self.read(4), "big"))

    def send(self, op: int, body: bytes, xid: int = 1) -> None:
        self.socket.sendall(sized(pack(">ii", xid, op) + body))

    def call(self, op: int, body: bytes = b"", xid: int = 1) -> None:
        self.send(op, body, xid)
        error = int.from_bytes(self.frame()[12:16], "big", signed=True)
        if error:
            raise RuntimeError(f"operation {op} failed with error {error}")


def drain(clients: list[Client], count: int) -> None:
    """Reads `count` bytes from each client."""
    left, buffer = dict.fromkeys(clients, count), bytearray(1 << 20)
    with selectors.DefaultSelector() as selector:
        for client in clients:
            selector.register(client.socket, selectors.EVENT_READ, client)
        while any(left.values()):
            ready = selector.select(60)
            if not ready:
                raise TimeoutError("watch events are missing")
            for key, _ in ready:
                got = key.data.socket.recv_into(buffer)
                if not got:
                    raise ConnectionError("the server has closed a watcher's connection")
                left[key.data] -= got


def cases(port: int) -> Iterator[Case]:
    """Prepares each case, and yields the part that is measured."""
    client = Client(port)
    client.call(CREATE, create("/big", bytes(1_000_000)))

    def read_nothing() -> None:
        deaf = [Client(port) for _ in range(10)]
        for one in deaf:
            one.send(MULTI_READ, gets("/big", 60))
        time.sleep(3)
        for one in deaf:
            one.socket.close()
        time.sleep(3)

    yield "ten clients ask for 60 MB each, read nothing and leave", read_nothing

    client.call(CREATE, create("/ip", ips=[f"10.0.{n >> 8}.{n & 255}" for n in range(4095)] + ["127.0.0.1"]))
    yield "a multi of 8,000 setData under 4,096 ACL entries", lambda: client.call(MULTI, sets("/ip", 8000))

    many = Client(port)
    for n in range(1300):
        many.call(AUTH, pack(">i", 0) + sized("digest") + sized(f"user{n}:password"), -4)
    yield "35,000 setData, by a client with 1,300 identities", lambda: many.call(MULTI, sets("/ip", 35_000))
    yield "55,000 getData, by that client", lambda: many.call(MULTI_READ, gets("/ip", 55_000))

    owner, watchers = Client(port), [Client(port) for _ in range(100)]
    owner.call(CREATE, create("/e"))
    paths = [f"/e/{n:060}" for n in range(45_000)]
    for start in range(0, len(paths), 5000):
        owner.call(MULTI, multi(CREATE, [create(path, flags=EPHEMERAL) for path in paths[start : start + 5000]]))
    for watcher in watchers:
        watcher.call(ADD_WATCH, sized("/e") + pack(">i", RECURSIVE))

    def close() -> None:
        owner.call(CLOSE)
        drain(watchers, sum(EVENT + len(path) for path in paths))

    def change() -> None:
        client.call(MULTI, sets("/e", 30_000))
        drain(watchers, 30_000 * (EVENT + len("/e")))

    yield "a session with 45,000 ephemerals closes, 100 watchers", close
    yield "a multi of 30,000 setData, 100 watchers", change

    def watch_and_leave() -> None:
        for part in range(5):
            watched = b"".join(sized(f"/{part}{n}") for n in range(90_000))
            many.call(SET_WATCHES, pack(">qii", 0, 0, 90_000) + watched + pack(">i", 0), -8)
        many.socket.close()
        time.sleep(1)

    yield "a client sets 450,000 watches and leaves", watch_and_leave

    client.call(CREATE, create("/crowd"))
    crowd = [Client(port) for _ in range(8000)]
    for number, one in enumerate(crowd):
        one.call(CREATE, create(f"/crowd/{number}", flags=EPHEMERAL))

    def close_all() -> None:
        for one in crowd:
            one.send(CLOSE, b"")
        for one in crowd:
            one.frame()
            one.socket.close()
        time.sleep(0.5)

    yield "8,000 sessions close at once", close_all

    client.call(CREATE, create("/k"))
    paths = [f"/k/{n}" for n in range(700_000)]
    for start in range(0, len(paths), 5000):
        client.call(MULTI, multi(CREATE, [create(path) for path in paths[start : start + 5000]]))
    # With this read, a client chooses Keeper's protocol.
    client.call(GET, sized("/keeper/feature_flags") + b"\0")
    random.Random(1).shuffle(paths)
    request = multi(EXISTS, [sized(path) + b"\0" for path in paths])
    yield "one Keeper multiRead of 700,000 znodes", lambda: client.call(MULTI_READ, request)


def cpu_ms(pid: int) -> float:
    """CPU time of the server's threads, except the one that writes snapshots."""
    total = 0
    for task in Path(f"/proc/{pid}/task").iterdir():
        with suppress(OSError):
            if "bulk" not in (task / "comm").read_text():
                total += int((task / "schedstat").read_text().split()[0])
    return total / 1e6


def resident_mib(pid: int) -> int:
    return int(Path(f"/proc/{pid}/status").read_text().split("VmRSS:")[1].split()[0]) >> 10


def probe(port: int, pid: int, parent: Connection) -> None:
    """Asks until `parent` says stop, and reports the longest stall."""
    client, longest = Client(port), 0.0
    parent.send(None)
    while not parent.poll(0.002):
        before = cpu_ms(pid)
        client.call(EXISTS, sized("/") + b"\0")
        longest = max(longest, cpu_ms(pid) - before)
    parent.send(longest)


def one_round(binary: str, fronts: int) -> Iterator[tuple[str, float, int]]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with tempfile.TemporaryDirectory() as directory:
        config = Path(directory, "zoo.cfg")
        config.write_text(
            f"dataDir={directory}\nclientPort={port}\nclientPortAddress=127.0.0.1\nmaxClientCnxns=0\n"
            f"maxSessionTimeout=600000\nadmin.enableServer=false\nforceSync=no\nzkctl.fronts={fronts}\n"
            "zkctl.keeperExtensions=true\n"
        )
        server = subprocess.Popen([binary, "serve", config], stderr=subprocess.DEVNULL)
        try:
            while server.poll() is None:
                with suppress(OSError):
                    Client(port).call(CLOSE)
                    break
                time.sleep(0.05)
            for name, run in cases(port):
                ours, theirs = multiprocessing.Pipe()
                # A forked child would keep the cases' connections open.
                other = multiprocessing.get_context("spawn").Process(target=probe, args=(port, server.pid, theirs), daemon=True)
                other.start()
                ours.recv()
                run()
                ours.send(None)
                yield name, ours.recv(), resident_mib(server.pid)
                other.join()
        finally:
            server.kill()
            server.wait()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", help="an optimised zkctl")
    parser.add_argument("--fronts", type=int, default=0, help="zkctl.fronts (default: 0)")
    parser.add_argument("--rounds", type=int, default=3, help="default: 3")
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    rounds = [list(one_round(options.binary, options.fronts)) for _ in range(options.rounds)]
    print("| case | another client waits | resident afterwards |\n|---|--:|--:|")
    for results in zip(*rounds):
        names, stalls, memory = zip(*results)
        print(f"| {names[0]} | {statistics.median(stalls):.0f} ms | {statistics.median(memory):.0f} MiB |")


if __name__ == "__main__":
    main()

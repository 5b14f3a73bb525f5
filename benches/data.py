#!/usr/bin/env python3
"""Measures `zkctl data` on three zkctl servers on this machine.

    benches/data.py target/dist/zkctl [--znodes 1000000]

It prints the time and peak memory of unthrottled commands on a tree of that size and on a tenth of it, their memory with small and
with large values, and the p99 of other clients beside commands at the default rate. The servers' data is in TMPDIR.
"""

import argparse
import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

PARTITIONS = 49
# A topic, its `partitions`, and each partition with its `state`.
TOPIC_ZNODES = 2 + 2 * PARTITIONS
VALUE_BYTES = 100


def write_export(file: Path, znodes: int, value_bytes: int) -> None:
    """Writes a tree of Kafka's shape."""
    value = "x" * value_bytes
    with file.open("w") as out:

        def put(path: str) -> None:
            out.write(f"znode {path}\nacl world:anyone:cdrwa\ndata {value}\n")

        out.write("zkctl-export 1\nroot /t\n")
        put("/t")
        for topic in range(znodes // TOPIC_ZNODES):
            put(f"/t/topic-{topic}")
            put(f"/t/topic-{topic}/partitions")
            for partition in range(PARTITIONS):
                put(f"/t/topic-{topic}/partitions/{partition}")
                put(f"/t/topic-{topic}/partitions/{partition}/state")
        out.write("end\n")


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


@contextmanager
def running(command: list[str]) -> Iterator["subprocess.Popen[bytes]"]:
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


class Ensemble:
    """Three servers, which run until `stack` is closed."""

    def __init__(self, binary: str, directory: Path, stack: ExitStack) -> None:
        self.binary = binary
        self.file = directory / "tree.zk"
        ports = free_ports(9)
        self.servers = [f"127.0.0.1:{port}" for port in ports[:3]]
        self.url = "zk://" + ",".join(self.servers)
        members = "".join(f"server.{n + 1}=127.0.0.1:{ports[3 + n]}:{ports[6 + n]}\n" for n in range(3))
        for n in range(3):
            data = directory / f"zk{n + 1}"
            data.mkdir()
            (data / "myid").write_text(f"{n + 1}\n")
            settings = "tickTime=2000\ninitLimit=10\nsyncLimit=5\nadmin.enableServer=false\nclientPortAddress=127.0.0.1\n"
            (data / "zoo.cfg").write_text(f"{settings}dataDir={data}\nclientPort={ports[n]}\n{members}")
            stack.enter_context(running([binary, "serve", str(data / "zoo.cfg")]))
        self.measure("du", self.url)

    def command(self, *arguments: str) -> list[str]:
        return [self.binary, "data", *arguments, "--yes", "--quiet"]

    def measure(self, *arguments: str) -> str:
        """Runs an unthrottled command. Returns its time and peak memory."""
        begun = time.monotonic()
        process = subprocess.Popen(self.command(*arguments, "--rate", "0"), stdout=subprocess.DEVNULL)
        _, status, usage = os.wait4(process.pid, 0)
        if status != 0:
            sys.exit(f"zkctl data {' '.join(arguments)} failed")
        return f"{time.monotonic() - begun:.2f} s, {usage.ru_maxrss // 1024} MiB"

    def row(self, znodes: int, value_bytes: int) -> None:
        tree = f"{self.url}/tree-{znodes}-{value_bytes}"
        write_export(self.file, znodes, value_bytes)
        commands = [("import", str(self.file), "--to", tree), ("du", tree), ("export", tree), ("copy", tree, f"{tree}-copy")]
        print(f"| {znodes:,} | {value_bytes:,} | " + " | ".join(self.measure(*c) for c in commands) + " |", flush=True)

    def p99(self, seconds: float) -> float:
        """The p99 of other clients in milliseconds: 2,000 requests a second, nine reads to one write."""
        flags = ["-m", "mixed", "-r", "2000", "-k", "100", "-t", str(seconds), "--warm-up", "0.5", "-o", "json", "-q"]
        done = subprocess.run([self.binary, "bench", *flags, *self.servers], check=True, capture_output=True)
        return float(json.loads(done.stdout)["latency"]["p99"])

    def p99_beside(self, seconds: float, *arguments: str) -> float:
        with running(self.command(*arguments)) as process:
            time.sleep(0.5)
            p99 = self.p99(seconds)
            if process.poll() is not None:
                sys.exit(f"zkctl data {arguments[0]} ended before the measurement did; raise --znodes or lower --time")
            return p99


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary")
    parser.add_argument("--znodes", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=5, help="of the latency measurement")
    parser.add_argument("--time", type=float, default=3, help="seconds of each")
    options = parser.parse_args()
    binary, znodes = str(Path(options.binary).resolve()), options.znodes
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        ensemble = Ensemble(binary, Path(directory), stack)
        print("| znodes | bytes of each value | import | du | export | copy |\n|--:|--:|--:|--:|--:|--:|")
        for size, value_bytes in [(znodes // 10, VALUE_BYTES), (znodes, VALUE_BYTES)]:
            ensemble.row(size, value_bytes)
        for value_bytes in [10_000, 100_000]:
            ensemble.row(max(znodes // 1000, TOPIC_ZNODES), value_bytes)
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        ensemble = Ensemble(binary, Path(directory), stack)
        # `copy` reads like `export`, and then writes like `import`. Both must outlast a measurement.
        write_export(ensemble.file, int(10_000 * (options.time + 5)), VALUE_BYTES)
        file, tree = str(ensemble.file), f"{ensemble.url}/tree"
        ensemble.measure("import", file, "--to", tree)
        rounds = [
            (
                ensemble.p99(options.time),
                ensemble.p99_beside(options.time, "export", tree),
                ensemble.p99_beside(options.time, "import", file, "--to", f"{tree}-{number}"),
            )
            for number in range(options.rounds)
        ]
        alone, reading, writing = (statistics.median(column) for column in zip(*rounds, strict=True))
        print("\n| at the default rate | p99 of other clients | ratio |\n|---|--:|--:|")
        for name, p99 in [("nothing", alone), ("export", reading), ("import", writing)]:
            print(f"| {name} | {p99:.2f} ms | {p99 / alone:.2f} |")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Counts a server's instructions per operation, with and without `zkctl top`. Needs valgrind.

    benches/top_cost.py target/dist/zkctl [--scale 0.2] [--only get]

Each figure is the instructions of a whole server process under a load of `zkctl bench`, in all its threads and without the
kernel's, less those of a run with one operation. Exits with 1 if `top` costs 5 % or more.
"""

import argparse
import re
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

# Name, I/O threads, arguments of `zkctl bench`, operations.
LOADS = [
    ("get, pipelined", 0, "-m get -c 32 -p 16", 2_000_000),
    ("get, pipelined, I/O threads", 2, "-m get -c 32 -p 16", 2_000_000),
    ("get, one at a time", 0, "-m get -c 32 -p 1", 400_000),
    ("set, pipelined", 0, "-m set -c 32 -p 16", 200_000),
]


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def wait_for(log: Path, text: str, server: "subprocess.Popen[bytes]") -> None:
    while text not in log.read_text():
        if server.poll() is not None:
            sys.exit(f"the server has exited:\n{log.read_text()}")
        time.sleep(0.1)


def instructions(zkctl: str, fronts: int, load: str, operations: int, is_watched: bool) -> int:
    with tempfile.TemporaryDirectory() as name:
        home, port = Path(name), free_port()
        config, log, counts = home / "zoo.cfg", home / "log", home / "counts"
        config.write_text(
            f"dataDir={home}/data\nclientPort={port}\nclientPortAddress=127.0.0.1\nforceSync=no\n"
            f"snapCount=100000000\nzkctl.fronts={fronts}\n"
        )
        valgrind = ["valgrind", "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={counts}"]
        serve = [zkctl, "serve", str(config), "--state-file", f"{home}/run/server.json"]
        with log.open("w") as stderr:
            processes = [subprocess.Popen(valgrind + serve, stderr=stderr)]
        try:
            wait_for(log, "standalone", processes[0])
            if is_watched:
                top = [zkctl, "top", "--run-dir", f"{home}/run", "-n", "1000000"]
                processes.append(subprocess.Popen(top, stdout=subprocess.DEVNULL))
                wait_for(log, "counting requests", processes[0])
            bench = [zkctl, "bench", f"127.0.0.1:{port}", *load.split(), "-n", str(operations), "--warm-up", "0", "-q"]
            subprocess.run(bench, check=True, stdout=subprocess.DEVNULL)
        finally:
            for process in reversed(processes):
                process.terminate()
                process.wait()
        return int(re.findall(r"^summary: (\d+)", counts.read_text(), re.MULTILINE)[0])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("zkctl", help="an optimized binary")
    parser.add_argument("--scale", type=float, default=1.0, help="multiplies the number of operations")
    parser.add_argument("--only", default="", help="only the loads whose name has this text")
    options = parser.parse_args()
    worst = 0.0
    print("| load | instructions per operation | with `top` | more |\n|---|--:|--:|--:|")
    for name, fronts, load, full in LOADS:
        if options.only not in name:
            continue
        operations = int(full * options.scale)
        base = instructions(options.zkctl, fronts, load, 1, False)
        alone, watched = (
            (instructions(options.zkctl, fronts, load, operations, is_watched) - base) / operations
            for is_watched in (False, True)
        )
        more = 100 * (watched / alone - 1)
        worst = max(worst, more)
        print(f"| {name} | {alone:.0f} | {watched:.0f} | {more:.1f} % |", flush=True)
    return int(worst >= 5)


if __name__ == "__main__":
    sys.exit(main())

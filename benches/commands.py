#!/usr/bin/env python3
"""Compares builds of zkctl by their size and by the times of the operator's commands.

    benches/commands.py target/dist/zkctl target/release/zkctl [--znodes 100000] [--rounds 3]

In each round, each binary deploys three servers on this machine, and works on a tree of Kafka's shape. A cell has the median time,
and its ratio to the first binary's. The servers' data is in TMPDIR.
"""

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from data import VALUE_BYTES, free_ports, write_export

COMMANDS = ["deploy", "status", "backup", "data export", "recover"]


def inventory(free: list[int]) -> str:
    """Three local nodes on nine ports. The first, and every third after it, is a client port."""
    ports = iter(free)
    text = "cluster: bench\nconnection: local\nservice: { manager: process }\npaths: { base: nodes }\nnodes:\n"
    for sid in (1, 2, 3):
        text += f"  - name: zk{sid}\n    id: {sid}\n    host: 127.0.0.1\n"
        text += "".join(f"    {kind}_port: {next(ports)}\n" for kind in ("client", "quorum", "election"))
    return text


def one_round(binary: Path, project: Path, tree: Path) -> dict[str, float]:
    """The seconds of each of `COMMANDS`."""

    def zkctl(*arguments: str) -> float:
        begun = time.monotonic()
        command = [str(binary), "--inventory", "bench.yaml", "--yes", *arguments]
        done = subprocess.run(command, cwd=project, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, check=False)
        if done.returncode != 0:
            sys.exit(f"`{' '.join(command)}` has failed:\n{done.stderr}")
        return time.monotonic() - begun

    (project / "bench.yaml").write_text(inventory(free_ports(9)))
    try:
        seconds = {"deploy": zkctl("deploy")}
        zkctl("data", "import", str(tree), "--rate", "0")
        seconds["status"] = statistics.median(zkctl("status") for _ in range(5))
        seconds["backup"] = zkctl("backup", "--to", "backups")
        seconds["data export"] = zkctl("data", "export", "/t", "--rate", "0")
        zkctl("shell", "deleteall", "/t")
        seconds["recover"] = zkctl("recover", "/t", "--rate", "0")
        return seconds
    finally:
        zkctl("stop")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binaries", nargs="+", type=Path, metavar="BINARY")
    parser.add_argument("--znodes", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    rounds: dict[Path, list[dict[str, float]]] = {binary: [] for binary in options.binaries}
    with tempfile.NamedTemporaryFile() as tree:
        write_export(Path(tree.name), options.znodes, VALUE_BYTES)
        for _ in range(options.rounds):
            for binary, results in rounds.items():
                with tempfile.TemporaryDirectory() as project:
                    results.append(one_round(binary.resolve(), Path(project), Path(tree.name)))

    def median(binary: Path, command: str) -> float:
        return statistics.median(seconds[command] for seconds in rounds[binary])

    print("| binary | size | " + " | ".join(f"`{command}`" for command in COMMANDS) + " |")
    print("|---|--:|" + "--:|" * len(COMMANDS))
    for binary in rounds:
        cells = [str(binary), f"{binary.stat().st_size / (1 << 20):.0f} MB"]
        for command in COMMANDS:
            seconds = median(binary, command)
            cells.append(f"{seconds:.2f} s ({seconds / median(options.binaries[0], command):.2f})")
        print("| " + " | ".join(cells) + " |")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Counts the instructions that three servers execute for one set: benches/instructions.py ZKCTL...

The servers run under Cachegrind, so other work on the machine hardly changes the count. The first binary generates the load for
all. The counts of each function stay in target/bench/instructions, for `cg_annotate` and `cg_diff`.
"""

# mypy: allow-untyped-calls

import argparse
import re
import tempfile
from pathlib import Path

from versus import ROOT, Ensemble

SETS = 60_000


def instructions_per_set(binary: str, generator: str, out: Path) -> int:
    out.mkdir(parents=True, exist_ok=True)
    command = ["valgrind", "--tool=cachegrind", "--cache-sim=no", f"--cachegrind-out-file={out}/%p", binary, "serve"]
    with tempfile.TemporaryDirectory(dir="/dev/shm") as base:
        ensemble = Ensemble("counted", Path(base), command, False, None)
        try:
            for server in ensemble.servers:
                # A server under Cachegrind is slow enough to be taken for a silent one.
                with (server.dir / "zoo.cfg").open("a") as config:
                    config.write("zkctl.leader.silenceMs=off\nzkctl.fronts=0\n")
            ensemble.start()
            leader = ensemble.leader()
            ensemble.bench(generator, "-m", "set", "-c", 32, "-p", 16, "-n", SETS, "--warm-up", 0)
            total = 0
            for server in sorted(ensemble.servers, key=lambda server: server is leader):
                assert server.process
                server.process.terminate()
                server.process.wait()
                total += int(re.findall(r"^summary: (\d+)", (out / str(server.process.pid)).read_text(), re.MULTILINE)[0])
        finally:
            ensemble.kill()
    return total // SETS


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binaries", metavar="ZKCTL", nargs="+")
    binaries = [str(Path(binary).resolve()) for binary in parser.parse_args().binaries]
    for number, binary in enumerate(binaries, 1):
        count = instructions_per_set(binary, binaries[0], ROOT / f"target/bench/instructions/{number}")
        print(f"{count:>8,}  {binary}", flush=True)


if __name__ == "__main__":
    main()

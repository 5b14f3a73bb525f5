#!/usr/bin/env python3
"""Runs an instrumented zkctl under the loads that profile-guided optimization is to favour: benches/train.py ZKCTL PROFILE_DIR.

The loads are counted, not timed, so that their weights in the profile are the same on any machine. TRAIN_SHARE scales them.
"""

# mypy: allow-untyped-calls

import os
import sys
import tempfile
from pathlib import Path

from versus import PATIENCE, Ensemble, certificate

# The number of requests, and the flags of `zkctl bench`.
Load = tuple[int, str]
BUSY: list[Load] = [
    (100_000, "-m set -c 32 -p 16"), (200_000, "-m get -c 32 -p 16"), (100_000, "-m mixed -c 32 -p 16"),
    (30_000, "-m create -c 32 -p 16"), (100_000, "-m app -c 32 -p 16"),
]
LIGHT: list[Load] = [
    (10_000, "-m set -c 32 -p 64 -r 2000"), (10_000, "-m mixed -c 1"), (1000, "-m connect -c 16"), (20, "-m watch -c 200"),
]
TREE: list[Load] = [(200_000, "-m create -s 100 -c 32 -p 16 --keep")]
SHARE = float(os.environ.get("TRAIN_SHARE", "1"))


def stop(ensemble: Ensemble) -> None:
    """A process writes its profile when it exits in order."""
    for server in ensemble.servers:
        if server.process:
            server.process.terminate()
    for server in ensemble.servers:
        if server.process and (code := server.process.wait(PATIENCE)):
            raise SystemExit(f"a server exited with {code}:\n{(server.dir / 'log').read_text()[-2000:]}")


def train(ensemble: Ensemble, settings: str, loads: list[Load], share: float) -> None:
    print(f"training: {ensemble.name}", file=sys.stderr)
    for server in ensemble.servers:
        with (server.dir / "zoo.cfg").open("a") as config:
            config.write(settings)
    try:
        ensemble.start()
        for count, flags in loads:
            ensemble.bench(sys.argv[1], *flags.split(), "-n", max(1, int(count * share)), "--warm-up", 0, pids=False, errors_allowed=True)
        stop(ensemble)
        # From a snapshot and the log after it.
        ensemble.start()
        stop(ensemble)
    finally:
        ensemble.kill()


def main() -> None:
    if len(sys.argv) != 3:
        raise SystemExit(__doc__)
    binary, profiles = (Path(word).resolve() for word in sys.argv[1:])
    serve = ["env", f"LLVM_PROFILE_FILE={profiles}/%p.profraw", str(binary), "serve"]
    # The load generator's profile is not wanted.
    os.environ["LLVM_PROFILE_FILE"] = os.devnull
    with tempfile.TemporaryDirectory(dir=profiles) as directory:
        base, snapshots = Path(directory), f"snapCount={max(100, int(120_000 * SHARE))}\n"
        train(Ensemble("one thread", base, serve, False, None), f"zkctl.fronts=0\n{snapshots}", BUSY + LIGHT + TREE, SHARE)
        train(Ensemble("threads", base, serve, False, None), "zkctl.fronts=2\n", BUSY, SHARE / 4)
        train(Ensemble("TLS", base, serve, False, certificate(base)), "", BUSY, SHARE / 10)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Compares the build and CI times of HEAD with those of another commit, each from an empty target directory.

    benches/build_times.py COMMIT [--only build|ci]

Each command runs in a fresh clone in target/build-times, where its log stays. Crates are downloaded before the clock starts.
`.ci/run` needs root. Run it once before, so that neither commit pays for installing Debian packages.
"""

import argparse
import os
import shutil
import subprocess
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
WORK = ROOT / "target/build-times"
COMMANDS = {"build": ["cargo", "build", "--release"], "ci": [".ci/run"]}


def resolve(revision: str) -> str:
    command = ["git", "rev-parse", "--quiet", "--verify", "--short", f"{revision}^{{commit}}"]
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(f"this clone has no commit {revision}. If it is shallow, run: git fetch --unshallow")
    return done.stdout.strip()


def measure(name: str, commit: str) -> float:
    """The seconds that one of `COMMANDS` takes in a fresh clone of the commit."""
    clone = WORK / commit
    log = WORK / f"{commit}-{name}.log"
    if clone.exists():
        shutil.rmtree(clone)
    subprocess.run(["git", "clone", "--quiet", "--no-checkout", ROOT, clone], check=True)
    subprocess.run(["git", "checkout", "--quiet", "--detach", commit], cwd=clone, check=True)
    subprocess.run(["cargo", "fetch", "--quiet", "--locked"], cwd=clone, check=True)
    # A shared target directory or a compiler cache would hide the cost.
    environment = os.environ | {"CARGO_TARGET_DIR": str(clone / "target"), "RUSTC_WRAPPER": ""}
    with log.open("w") as output:
        begun = time.monotonic()
        done = subprocess.run(
            COMMANDS[name], cwd=clone, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False
        )
        seconds = time.monotonic() - begun
    if done.returncode != 0:
        raise SystemExit(f"`{' '.join(COMMANDS[name])}` has failed at {commit}; see {log}")
    shutil.rmtree(clone)
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", help="the commit to compare with")
    parser.add_argument("--only", choices=COMMANDS, help="measure one of the two commands")
    options = parser.parse_args()
    head = resolve("HEAD")
    other = resolve(options.commit)
    names = [options.only] if options.only else list(COMMANDS)
    print(f"| command | {head} | {other} | ratio |\n|---|--:|--:|--:|", flush=True)
    for name in names:
        own_seconds = measure(name, head)
        other_seconds = measure(name, other)
        ratio = own_seconds / other_seconds
        print(f"| `{' '.join(COMMANDS[name])}` | {own_seconds:.0f} s | {other_seconds:.0f} s | {ratio:.2f} |", flush=True)


if __name__ == "__main__":
    main()

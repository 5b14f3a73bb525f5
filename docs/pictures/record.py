#!/usr/bin/env python3
"""Records terminal.svg, tree.png and ensemble.png from a real ensemble.

Usage: docs/pictures/record.py ZKCTL_BINARY

The binary must be an optimized build of the version in Cargo.toml, because the pictures show its version and its latencies.
Deploys inventories/local.yaml in a temporary directory, so its ports must be free. Needs Chromium and chromedriver.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urljoin

import sample_tree
from browser import chromium
from terminal import Terminal, svg

HERE = Path(__file__).resolve().parent
TOPIC = "/kafka/brokers/topics/orders"
# How much history the charts show.
CHART_SECONDS = 60


def record_terminal(binary: Path, directory: Path) -> None:
    terminal = Terminal(binary, directory)
    terminal.run("zkctl deploy inventories/local.yaml --yes")
    subprocess.run([binary, "shell"], input=sample_tree.shell_script(), text=True, cwd=directory, check=True, capture_output=True)
    terminal.show("# Later, the ensemble holds data, and a Kafka topic is deleted by mistake.", 2)
    terminal.run("zkctl data du /kafka/brokers/topics")
    terminal.run(f"zkctl delete -R {TOPIC} --yes")
    terminal.run(f"zkctl recover {TOPIC} --yes")
    terminal.show("$", 0)
    (HERE / "terminal.svg").write_text(svg(terminal.lines))


@contextmanager
def running(binary: Path, directory: Path, arguments: str) -> Iterator[Iterator[str]]:
    """Runs a command in the background, and yields the lines of its output."""
    with subprocess.Popen([binary, *arguments.split()], cwd=directory, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield iter(process.stdout or ())
        finally:
            process.terminate()


def record_web_ui(binary: Path, directory: Path) -> None:
    with running(binary, directory, "ui") as output, chromium(1200, 844) as browser:
        address = next(output).strip()
        browser.open(address, "Healthy")
        browser.open(urljoin(address, f"/#/tree{TOPIC}/partitions/0/state"), "leader_epoch")
        browser.screenshot(HERE / "tree.png")
        browser.open(urljoin(address, "/#/ensemble"), "Free disk")
        with running(binary, directory, f"bench --yes -m mixed -c 40 --rate 3000 --time {2 * CHART_SECONDS}"):
            time.sleep(CHART_SECONDS)
            browser.screenshot(HERE / "ensemble.png")


def require_release_build(binary: Path) -> None:
    version = re.findall(r'(?m)^version = "(.*)"', (HERE.parents[1] / "Cargo.toml").read_text())[0]
    found = subprocess.check_output([binary, "--version"], text=True)
    if found.split()[1:2] != [version] or "unoptimized build" in found:
        sys.exit(f"{binary} is not an optimized build of zkctl {version}; run `cargo build --release`, and name target/release/zkctl")


def main() -> None:
    if len(sys.argv) != 2 or not Path(sys.argv[1]).is_file():
        sys.exit(__doc__)
    binary = Path(sys.argv[1]).resolve()
    require_release_build(binary)
    with tempfile.TemporaryDirectory(prefix="demo-") as name:
        directory = Path(name)
        # `delete -R` prints the path of its undo file, which would otherwise be in your home directory.
        os.environ["XDG_STATE_HOME"] = str(directory / "state")
        (directory / "inventories").mkdir()
        shutil.copy(HERE.parents[1] / "inventories/local.yaml", directory / "inventories")
        try:
            record_terminal(binary, directory)
            record_web_ui(binary, directory)
        finally:
            subprocess.run([binary, "stop", "--yes", "--quiet"], cwd=directory, check=False, capture_output=True)


if __name__ == "__main__":
    main()

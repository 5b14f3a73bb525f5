#!/usr/bin/env python3
"""Writes the record of a release into tests/releases/COMMIT, against which `cargo test` holds every later build.

It needs the ports 11811 to 11850 of this machine; for the image and the chart, root and `tests/install-deps kubernetes`.
"""

import argparse
import subprocess
from pathlib import Path

from recorder import commands, containers, project, session, settings, stored

HERE = Path(__file__).resolve().parent


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", help="the release, as the abbreviated hash that names its record")
    parser.add_argument("--binary", type=Path, help="its binary; built from git unless given")
    arguments = parser.parse_args()

    def build(mode: str) -> Path:
        done = subprocess.run([HERE / "build", arguments.commit, mode], stdout=subprocess.PIPE, text=True, check=False)
        if done.returncode != 0:
            raise SystemExit(done.returncode)
        return Path(done.stdout.strip())

    sources = build("--sources")
    binary = (arguments.binary or build("--unoptimised")).resolve()
    if not binary.is_file():
        parser.error(f"--binary: {binary} is no file")
    directory = HERE / arguments.commit
    directory.mkdir(exist_ok=True)

    with project.temporary(binary) as empty:
        known_commands = commands.record(empty)
        known_settings = settings.record(empty, sources)
    (directory / "commands.txt").write_text(known_commands)
    (directory / "settings.txt").write_text(known_settings)

    inventory = project.inventory(has_http="inventory nodes.admin_port" in known_settings)
    (directory / "session.txt").write_text(session.record(binary, (HERE / "scenario.txt").read_text(), inventory))
    with project.temporary(binary) as empty:
        stored.record(empty, inventory, known_commands, directory)
    if (sources / "packaging/helm").is_dir():
        containers.record(binary, sources, HERE.parent.parent / "target", directory)
    print(f"Recorded in {directory}. Delete commands.txt and session.txt of the release before it.")


if __name__ == "__main__":
    main()

"""A temporary project directory in which a release operates three local servers."""

import os
import re
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

# {port11} stands for this plus 11. Stored files keep these ports, since checksums cover them (stored.rs).
PORTS = 11800


@dataclass
class Project:
    binary: Path
    directory: Path

    def fill(self, text: str) -> str:
        """Replaces the placeholders of a record."""
        backups = sorted(self.directory.glob("backups/*.tar.gz"))
        text = text.replace("{backup}", str(backups[0]) if backups else "missing")
        return re.sub(r"\{port(\d\d)\}", lambda port: str(PORTS + int(port[1])), text)

    def write(self, name: str, text: str) -> None:
        (self.directory / name).parent.mkdir(exist_ok=True)
        (self.directory / name).write_text(self.fill(text))

    def run(self, *arguments: str, environment: dict[str, str] | None = None) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["zkctl", *arguments],
            executable=self.binary,
            cwd=self.directory,
            env={"PATH": os.environ["PATH"]} | (environment or {}),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )

    def must(self, *arguments: str) -> str:
        done = self.run(*arguments)
        if done.returncode != 0:
            raise SystemExit(f"zkctl {' '.join(arguments)} exited with {done.returncode}:\n{done.stderr}")
        return done.stdout


@contextmanager
def temporary(binary: Path) -> Iterator[Project]:
    with tempfile.TemporaryDirectory() as directory:
        project = Project(binary, Path(directory).resolve())
        try:
            yield project
        finally:
            if (project.directory / ".zkctl").exists():
                project.run("stop", "--yes")


def inventory(has_http: bool) -> str:
    """Small log files, and snapshots within a few hundred txns. `has_http`: the release has admin and metrics ports."""
    keys = ["client_port", "quorum_port", "election_port"] + ["metrics_port", "admin_port"] * has_http
    text = "cluster: local\nconnection: local\nservice: { manager: process }\npaths: { base: ../.zkctl/local }\n"
    text += "config:\n  preAllocSize: 64\n  snapCount: 100\n  4lw.commands.whitelist: '*'\nnodes:\n"
    for node in (1, 2, 3):
        text += f"  - name: zk{node}\n    id: {node}\n    host: 127.0.0.1\n"
        text += "".join(f"    {key}: {{port{node}{number}}}\n" for number, key in enumerate(keys, 1))
    return text

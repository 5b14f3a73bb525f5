"""The part of `make bench` that times each command for many znodes or large files, at two sizes and from far away."""

# mypy: allow-untyped-calls

import multiprocessing
import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from commands import inventory
from parts import Parts
from relay import Link
from results import Figures, Rows

from data import VALUE_BYTES, free_ports, write_export

ROUND_TRIP_MS = 30
# The znodes of the smaller tree that is read from far away, and the nodes of the smaller inventory that is linted.
FAR_ZNODES, NODES = 2000, 25
FACTOR = 10
# A command is flagged if it takes more than so many times as long for the larger input.
GROWTH_MAX = 15

# The figures of each command.
Timings = dict[str, Figures]


class Project:
    """Three servers on this machine, and the commands of one build."""

    def __init__(self, binary: str, directory: Path, more_inventory: str) -> None:
        self.binary, self.directory, self.ports = binary, directory, free_ports(9)
        self.timings: Timings = {}
        # Without inventories of its own, the directory would belong to the project above it: this repository.
        (directory / "inventories").mkdir()
        (directory / "inventories/bench.yaml").write_text(inventory(self.ports) + more_inventory)

    def run(self, *arguments: object) -> Figures:
        command = [self.binary, *map(str, arguments)]
        # Undo files shall not outlast the project.
        environment = os.environ | {"XDG_STATE_HOME": str(self.directory)}
        with tempfile.TemporaryFile("w+") as errors:
            began = time.monotonic()
            process = subprocess.run(command, cwd=self.directory, env=environment, stdout=subprocess.DEVNULL, stderr=errors, check=False)
            ms = 1000 * (time.monotonic() - began)
            if process.returncode != 0:
                errors.seek(0)
                raise SystemExit(f"`{' '.join(command)}` has failed:\n{errors.read()}")
        return {"ms": ms}

    def operate(self, *arguments: object) -> Figures:
        return self.run("--yes", *arguments)

    def newest(self, pattern: str) -> Path:
        return max(self.directory.glob(pattern), key=lambda file: file.stat().st_mtime)

    def time_subtrees(self, server: str, znodes: int, rate: tuple[object, ...]) -> None:
        """Leaves a tree at /t."""
        file, top, copy = self.directory / "tree.zk", f"zk://{server}/t", f"zk://{server}/copy"
        write_export(file, znodes, VALUE_BYTES)
        for name, arguments in (("import", (file, "--to", top)), ("du", (top,)), ("find", (top,)), ("export", (top,)),
                                ("copy", (top, copy)), ("diff", (top, copy))):
            self.timings[f"data {name}"] = self.run("data", name, *arguments, "--yes", *rate)
        self.timings["ls -R"] = self.run("ls", "-R", "--server", server, "/t")
        self.timings["delete -R"] = self.run("delete", "-R", "--server", server, "/copy", "--yes")
        self.run("data", "copy", top, copy, "--yes", "--rate", 0)
        self.timings["shell ls -R"] = self.run("shell", "--server", server, "ls", "-R", "/copy")
        self.timings["shell deleteall"] = self.run("shell", "--server", server, "deleteall", "/copy")

    def time_files(self) -> None:
        """Uses the tree at /t, and the txns that have made it."""
        self.timings["snapshot take"] = self.operate("snapshot", "take", "zk1")
        snapshot = self.newest("inventories/nodes/zk1/data/version-2/snapshot.*")
        self.timings["snapshot dump"] = self.run("snapshot", "dump", snapshot, "--data")
        self.timings["snapshot summary"] = self.run("snapshot", "summary", snapshot)
        self.timings["snapshot diff"] = self.run("snapshot", "diff", snapshot, snapshot)
        self.timings["data export of a snapshot"] = self.run("data", "export", snapshot)
        for name in ("dump", "verify"):
            self.timings[f"txnlog {name}"] = self.run("txnlog", name, "inventories/nodes/zk1/data")
        self.timings["backup"] = self.operate("backup", "--to", "backups")
        backup = self.newest("backups/*.tar.gz")
        self.timings["backup verify"] = self.run("backup", "verify", backup)
        self.operate("shell", "deleteall", "/t")
        self.timings["recover without a path"] = self.run("recover")
        self.timings["recover"] = self.operate("recover", "/t", "--rate", 0)
        self.timings["restore"] = self.operate("restore", backup, "--confirm", "bench")

    def time_lint(self, nodes: int) -> None:
        lines = (f"  - {{ name: zk{sid}, id: {sid}, host: 192.0.2.{sid}, role: {'participant' if sid <= 5 else 'observer'} }}\n"
                 for sid in range(1, nodes + 1))
        (self.directory / "large.yaml").write_text("cluster: large\nnodes:\n" + "".join(lines))
        self.timings["lint"] = self.run("lint", "large.yaml")


@contextmanager
def deployed(binary: str, place: Path, more_inventory: str = "") -> Iterator[Project]:
    with tempfile.TemporaryDirectory(dir=place) as directory:
        project = Project(binary, Path(directory), more_inventory)
        try:
            project.operate("deploy")
            yield project
        finally:
            project.operate("stop")


@contextmanager
def far_away(port: int) -> Iterator[str]:
    """The address of a relay to `port`, with the round trip."""
    link = Link()
    link.round_trip_ms.value = ROUND_TRIP_MS
    with socket.create_server(("127.0.0.1", 0)) as listener:
        relay = multiprocessing.Process(target=link.relay, args=(listener, port), daemon=True)
        relay.start()
        try:
            yield f"127.0.0.1:{listener.getsockname()[1]}"
        finally:
            relay.kill()
            relay.join()


def near(znodes: int, project: Project, times: int) -> None:
    project.time_subtrees(f"127.0.0.1:{project.ports[0]}", znodes * times, ("--rate", 0))
    project.time_files()
    project.time_lint(NODES * times)


def far(znodes: int, project: Project, times: int) -> None:
    with far_away(project.ports[0]) as server:
        project.time_subtrees(server, znodes * times, ())


def flagged(rows: Rows) -> list[str]:
    """The commands whose best time grows too much."""
    def best(row: str) -> float:
        return min(run["ms"] for run in rows[row]["zkctl"].values())

    commands = [row.removesuffix(", large") for row in rows if row.endswith(", large")]
    growths = {command: best(f"{command}, large") / best(f"{command}, small") for command in commands}
    return [f"{command} takes {growth:.0f} times as long for {FACTOR} times the input"
            for command, growth in growths.items() if growth > GROWTH_MAX]


def command_growth(parts: Parts) -> None:
    znodes = max(parts.scale.znodes // 100, 100)
    for turn in range(parts.scale.few):
        for place, measure in (("", partial(near, znodes)), (" from far", partial(far, min(znodes, FAR_ZNODES)))):
            for size, times in (("small", 1), ("large", FACTOR)):
                # An earlier build may wait for each znode, which would take half an hour.
                builds = {name: binary for name, binary in parts.builds.items() if name == "zkctl" or not place or times == 1}
                for name, binary in list(builds.items())[::-1 if turn % 2 else 1]:
                    with deployed(binary, parts.on_disk) as project:
                        measure(project, times)
                    for command, figures in project.timings.items():
                        parts.rows.setdefault(f"{command}{place}, {size}", {}).setdefault(name, {})[str(turn)] = figures
    for text in flagged(parts.rows):
        print(f"  GROWTH: {text}", flush=True)

"""The parts of `make bench`. Each starts its own servers, so that it can be repeated alone."""

# mypy: allow-untyped-calls

import argparse
import json
import shutil
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TypeVar

import failover
from hosts import Project, sshd
from results import MIXES, Figures, Rows
from versus import PATIENCE, Ensemble, Server, Versus, free_ports

T = TypeVar("T")
# Apache is warm when two more cycles of load have not raised its throughput by this factor.
STEADY = 1.05


@dataclass(frozen=True)
class Scale:
    # Rounds of the measurements that must show a difference of 5 %, of the usual ones, and of the long ones.
    many: int
    some: int
    few: int
    # The length of one short run.
    seconds: float
    most_warm_cycles: int
    # Of the smaller tree; the larger one has ten times as many.
    znodes: int


FULL = Scale(many=9, some=5, few=3, seconds=1, most_warm_cycles=8, znodes=1_000_000)
SMOKE = Scale(many=1, some=1, few=1, seconds=0.5, most_warm_cycles=1, znodes=1000)


class Standalone(Ensemble):
    """One server without peers."""

    def __init__(self, name: str, base: Path, command: list[str], apache: bool, pem: None) -> None:
        self.name, self.command, self.apache, self.pem, self.dir = name, command, apache, pem, base / name
        self.servers = [Server(self, 1, free_ports(1), "")]

    def wait(self) -> None:
        deadline = time.monotonic() + PATIENCE
        while not self.servers[0].mode():
            if time.monotonic() > deadline:
                raise SystemExit(f"{self.name} does not serve after {PATIENCE} s")
            time.sleep(0.005)


def resident(ensemble: Ensemble, kind: str = "VmRSS") -> float:
    return float(max(server.resident_mib(kind) for server in ensemble.servers))


class Parts:
    """`binary` is measured beside Apache ZooKeeper and, if given, beside `before`. It generates the load for all."""

    def __init__(self, binary: str, before: str | None, scale: Scale, disk: Path, tmpfs: Path) -> None:
        self.binary, self.scale, self.on_disk, self.on_tmpfs = binary, scale, disk, tmpfs
        self.versus = Versus(argparse.Namespace(binary=binary, other=None, tls=False, gap_time=2.5), disk)
        self.builds = {"zkctl": binary} | ({"before": before} if before else {})
        self.commands = {name: [program, "serve"] for name, program in self.builds.items()}
        self.commands["apache"] = self.versus.ensembles[1].command
        self.rows: Rows = {}

    @contextmanager
    def running(self, name: str, place: Path, kind: type[Ensemble] = Ensemble) -> Iterator[tuple[Ensemble, float]]:
        """New servers, and the seconds until all of them served."""
        base = Path(tempfile.mkdtemp(dir=place))
        ensemble = kind(name, base, self.commands[name], name == "apache", None)
        try:
            yield ensemble, ensemble.start()
        finally:
            ensemble.kill()
            shutil.rmtree(base)

    @contextmanager
    def all_running(self, place: Path) -> Iterator[dict[str, Ensemble]]:
        with ExitStack() as stack:
            yield {name: stack.enter_context(self.running(name, place))[0] for name in self.commands}

    def interleave(self, row: str, rounds: int, subjects: Mapping[str, T], measure: Callable[[T], Figures],
                   apache_every: int = 1) -> None:
        """Measures the subjects in turns, in an order that changes with each round. A run that fails is repeated once."""
        found = self.rows.setdefault(row, {})
        for turn in range(rounds):
            for name in list(subjects)[::-1 if turn % 2 else 1]:
                if name == "apache" and turn % apache_every:
                    continue
                try:
                    figures = measure(subjects[name])
                except (SystemExit, subprocess.CalledProcessError) as error:
                    print(f"  {row}, {name}: repeated after: {error}", flush=True)
                    figures = measure(subjects[name])
                found.setdefault(name, {})[str(turn)] = figures
        for name, runs in found.items():
            medians = (f"{key} {statistics.median(run[key] for run in runs.values()):,.3f}" for key in runs["0"])
            print(f"  {row:<23} {name:<8}{', '.join(medians)}", flush=True)

    def load(self, mix: str, shape: tuple[object, ...], seconds: float, ensemble: Ensemble) -> Figures:
        ensemble.wait()
        report = ensemble.bench(self.binary, "-m", mix, *shape, "-t", seconds, "--warm-up", 0.25)
        if not report["operations"]:
            raise SystemExit(f"void: {ensemble.name} has answered no request")
        # A run writes gigabytes, and the next one shall find as much space.
        for server in ensemble.servers if mix != "get" else ():
            subprocess.run([self.binary, "purge", "-c", server.dir / "zoo.cfg", "-n", "3"], stdout=subprocess.DEVNULL, check=False)
        return {"per_second": report["per_second"], "cpu_us": 10 * report["servers_per_100k"],
                "p50_ms": report["latency"]["p50"], "p99_ms": report["latency"]["p99"], "p999_ms": report["latency"]["p99.9"],
                "resident_mib": resident(ensemble)}

    def null(self, shape: tuple[object, ...], mix: str) -> Figures:
        """A load on the server that does nothing."""
        flags = ("-m", mix, *shape, "-t", self.scale.seconds, "--warm-up", 0.25)
        report = json.loads(subprocess.check_output([self.binary, "bench", "-o", "json", "--null", *map(str, flags)]))
        return {"per_second": report["per_second"], "cpu_us": 10 * report["null_per_100k"]}

    def pipelined(self, mix: str, times: float = 1) -> Callable[[Ensemble], Figures]:
        return partial(self.load, mix, ("-c", 32, "-p", 16), times * self.scale.seconds)

    def warm(self, ensembles: Mapping[str, Ensemble]) -> None:
        """Loads Apache until its compilers have nothing more to gain, and the others once."""
        for name, ensemble in ensembles.items():
            rates: list[float] = []
            for _ in range(self.scale.most_warm_cycles if name == "apache" else 1):
                for mix in ("create", "app", "mixed"):
                    self.pipelined(mix)(ensemble)
                rates.append(self.pipelined("set", 3)(ensemble)["per_second"])
                if len(rates) > 3 and max(rates[-2:]) < STEADY * max(rates[:-2]):
                    break
            else:
                if name == "apache":
                    print("  Apache's throughput may still be rising", flush=True)
            print(f"  {name} warmed up at {', '.join(f'{rate:,.0f}' for rate in rates)} sets a second", flush=True)

    def start(self) -> None:
        """Three empty servers start, and stay idle."""
        def measure(name: str) -> Figures:
            with self.running(name, self.on_disk) as (_, seconds):
                return {"ms": 1000 * seconds}

        def idle(name: str) -> Figures:
            with self.running(name, self.on_disk) as (ensemble, _):
                # Until the first log file is preallocated.
                time.sleep(3)
                return {"resident_mib": resident(ensemble), "private_mib": resident(ensemble, "RssAnon")}
        names = {name: name for name in self.commands}
        self.interleave("start", self.scale.many, names, measure, apache_every=4)
        self.interleave("idle", self.scale.few, names, idle, apache_every=self.scale.few)

    def tmpfs(self) -> None:
        """Each load at full speed, where no disk limits it."""
        with self.all_running(self.on_tmpfs) as ensembles:
            self.warm(ensembles)
            for mix in MIXES:
                self.interleave(f"{mix} on tmpfs", self.scale.many, ensembles, self.pipelined(mix), apache_every=2)
        self.interleave("set, null server", self.scale.few, {"zkctl": "set"}, partial(self.null, ("-c", 32, "-p", 16)))

    def many_sessions(self) -> None:
        """200 sessions with one request in flight each, as most clients have."""
        def measure(mix: str, ensemble: Ensemble | None) -> Figures:
            return self.load(mix, shape, self.scale.seconds, ensemble) if ensemble else self.null(shape, mix)

        shape = ("-c", 200, "-p", 1)
        with self.all_running(self.on_disk) as ensembles:
            self.warm(ensembles)
            for mix in ("get", "set"):
                self.interleave(f"{mix}, 200 sessions", self.scale.many, {**ensembles, "null": None}, partial(measure, mix))

    def disk(self) -> None:
        """Writes at full speed and at a fixed rate, single requests, and failover."""
        scale = self.scale
        with self.all_running(self.on_disk) as ensembles:
            self.warm(ensembles)
            for mix in ("set", "create"):
                self.interleave(f"{mix} on disk", scale.few, ensembles, self.pipelined(mix, 1.5))
            paced = partial(self.load, "set", ("-c", 32, "-p", 64, "-r", 2000), 3 * scale.seconds)
            self.interleave("2,000 sets a second", scale.some, ensembles, paced)
            for mix in ("get", "set"):
                self.interleave(f"one {mix}", scale.few, ensembles, partial(self.load, mix, ("-c", 1, "-k", 100), scale.seconds))
            self.interleave("failover", scale.some, ensembles, self.failover, apache_every=2)

    def failover(self, ensemble: Ensemble) -> Figures:
        # A run that failed has left its leader dead.
        for server in ensemble.servers:
            if not server.process:
                server.start()
        return {"ms": self.versus.gap(ensemble)["v"]}

    def clients(self) -> None:
        """Failovers as client libraries see them."""
        commands = failover.build_probes()
        with self.all_running(self.on_disk) as ensembles:
            for row, rounds in (("killed", self.scale.some), ("frozen", self.scale.few)):
                self.interleave(f"leader {row}", rounds, ensembles, partial(failover.measure, commands, row == "frozen"))

    def tree(self, znodes: int, name: str) -> Figures:
        """One server gets a tree by creates, is killed, and starts again."""
        with self.running(name, self.on_disk, Standalone) as (ensemble, _):
            report = ensemble.bench(self.binary, "-m", "create", "-s", 100, "-c", 64, "-p", 16, "-n", znodes, "--warm-up", 0, "--keep")
            loaded = resident(ensemble)
            ensemble.kill()
            return {"load_us": 1e6 / report["per_second"], "cpu_us": 10 * report["servers_per_100k"], "resident_mib": loaded,
                    "restart_s": ensemble.start(), "restarted_mib": resident(ensemble)}

    def million(self) -> None:
        """Each round makes a new tree, because the time of the last snapshot is random."""
        names = {name: name for name in self.commands}
        self.interleave("a million", self.scale.few, names, partial(self.tree, self.scale.znodes), apache_every=self.scale.few)

    def ten_million(self) -> None:
        self.interleave("ten million", 1, {name: name for name in self.builds}, partial(self.tree, 10 * self.scale.znodes))

    def operator(self) -> None:
        """Commands that find nothing to change, over ssh."""
        base = self.on_disk
        # If root deploys, the servers run as the user `zookeeper`, which must reach its files.
        base.chmod(0o711)
        with sshd(base) as port, ExitStack() as stack:
            projects = {}
            for name, program in self.builds.items():
                projects[name] = Project(program, base / name, base, port)
                stack.callback(projects[name].kill_servers)
                projects[name].seconds("deploy", "--yes")
            self.interleave("status", self.scale.many, projects, lambda project: {"ms": 1000 * project.seconds("status")})
            self.interleave("second deploy", self.scale.many, projects, lambda project: {"ms": 1000 * project.seconds("deploy", "--yes")})


USUAL_PARTS: dict[str, Callable[[Parts], None]] = {
    "start": Parts.start, "operator": Parts.operator, "tmpfs": Parts.tmpfs, "disk": Parts.disk, "clients": Parts.clients,
    "million": Parts.million, "ten-million": Parts.ten_million,
}

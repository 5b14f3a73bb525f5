"""The part of `make bench` beside ClickHouse Keeper: one server each, with its data on disk."""

# mypy: allow-untyped-calls

import json
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from conditions import pid_of
from parts import Parts, Standalone
from results import Figures
from versus import ROOT, dies_with_us

CHDB = ROOT / "tests/applications/clickhouse"
PYTHON = ROOT / "target/applications/clickhouse/chdb/bin/python"
MAP_KEYS = 5000


class Chdb:
    """A current ClickHouse in a process of its own. `servers` is `keeper`, or the address of a server."""

    def __init__(self, stack: ExitStack, place: Path, servers: str) -> None:
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=place)))
        self.process = stack.enter_context(subprocess.Popen(
            [PYTHON, CHDB / "session.py", self.directory, servers], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            preexec_fn=dies_with_us))  # noqa: PLW1509 - no threads
        stack.callback(self.process.kill)

    def query(self, statement: str) -> str:
        assert self.process.stdin and self.process.stdout
        print(statement, file=self.process.stdin, flush=True)
        answer = json.loads(self.process.stdout.readline() or '{"error": "ClickHouse has exited"}')
        if "error" in answer:
            raise SystemExit(f"void: {statement}: {answer['error']}")
        return str(answer["rows"])

    def milliseconds(self, statement: str, expected: str) -> float:
        began = time.perf_counter()
        if (rows := self.query(statement)) != expected:
            raise SystemExit(f"void: {statement} gave {rows}")
        return 1000 * (time.perf_counter() - began)


@dataclass(frozen=True)
class OneServer:
    address: str
    pid: int
    directory: Path

    def resident_bytes(self) -> int:
        return 1024 * int(Path(f"/proc/{self.pid}/status").read_text().split("VmRSS:")[1].split()[0])


@contextmanager
def running(parts: Parts, name: str, settings: str = "zkctl.keeperExtensions=true\n") -> Iterator[OneServer]:
    """`settings` are lines for zoo.cfg, which Keeper does not have."""
    class Configured(Standalone):
        def start(self) -> float:
            with (self.servers[0].dir / "zoo.cfg").open("a") as zoo_cfg:
                zoo_cfg.write(settings)
            return float(super().start())

    with ExitStack() as stack:
        if name == "keeper":
            keeper = Chdb(stack, parts.on_disk, "keeper")
            port = keeper.query("select port from system.zookeeper_connection")
            yield OneServer(f"127.0.0.1:{port}", keeper.process.pid, keeper.directory)
        else:
            ensemble, _ = stack.enter_context(parts.running(name, parts.on_disk, Configured))
            yield OneServer(ensemble.hosts(), pid_of(ensemble.servers[0]), ensemble.dir)


def bench(parts: Parts, server: OneServer, *flags: object) -> Figures:
    report = json.loads(subprocess.check_output([parts.binary, "bench", "-o", "json", *map(str, flags), server.address]))
    if report["errors"] or not report["operations"]:
        raise SystemExit(f"void: {flags}: {report['operations']} operations, errors: {report['errors']}")
    return {"per_second": report["per_second"], "p50_ms": report["latency"]["p50"]}


def load(parts: Parts, shape: tuple[object, ...], server: OneServer) -> Figures:
    return bench(parts, server, *shape, "-t", parts.scale.seconds, "--warm-up", 0.25)


def memory(parts: Parts, name: str) -> Figures:
    """How much a new server grows for each znode. The first creates are left out, since they also fill its buffers."""
    znodes = parts.scale.znodes // 5
    with running(parts, name) as server:
        resident = []
        for count in (znodes // 2, znodes):
            bench(parts, server, "-m", "create", "-s", 100, "-c", 32, "-p", 16, "-n", count, "--warm-up", 0, "--keep")
            resident.append(server.resident_bytes())
    return {"bytes": (resident[1] - resident[0]) / znodes}


def insert_and_scan(client: Chdb) -> Figures:
    client.query("create table map (key UInt64, value String) engine = KeeperMap('/map') primary key key")
    figures = {"insert_ms": client.milliseconds(f"insert into map select number, toString(number) from numbers({MAP_KEYS})", ""),
               "scan_ms": client.milliseconds("select countIf(value = toString(key)) from map", str(MAP_KEYS))}
    client.query("drop table map sync")
    return figures


def beside_keeper(parts: Parts) -> None:
    subprocess.run([CHDB / "install", "chdb"], check=True)
    names = {name: name for name in ("zkctl", "keeper")}
    with ExitStack() as stack:
        servers = {name: stack.enter_context(running(parts, name)) for name in names}
        clients = {name: Chdb(stack, parts.on_disk, server.address) for name, server in servers.items()}
        for client in clients.values():
            insert_and_scan(client)
        parts.interleave("KeeperMap", parts.scale.many, clients, insert_and_scan)
        for row, shape in (("gets", ("-m", "get", "-c", 32, "-p", 16)), ("a lone set", ("-m", "set", "-c", 1, "-k", 100)),
                           ("sets", ("-m", "set", "-c", 32, "-p", 16))):
            parts.interleave(f"{row} beside Keeper", parts.scale.some, servers, partial(load, parts, shape))
    parts.interleave("znodes beside Keeper", 1, names, partial(memory, parts))

"""The parts of `make bench` with the conditions of real installations: deep sessions, slow links and disks, CPU quotas and large trees."""

# mypy: allow-untyped-calls

import itertools
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial

import pauses
from deep_session import SHAPES, Shape, requests_per_second
from parts import FULL, Parts, Standalone
from relay import Relayed
from results import REJOIN_SECONDS_MAX, Figures
from throttles import LoopDisk, cpu_quota, with_slow_syncs
from versus import Ensemble, Server, dies_with_us

# The link of a follower that rejoins, and the sets of 1 KB that take 40 % of it.
LINK_BYTES_PER_SECOND, SETS_PER_SECOND = 20e6, 8000
QUOTA_CORES = 0.2
# A cloud disk, and the sets of 10 KB that take a third of it. In that time, 8 GB of log make two snapshots of the tree due.
DISK_BYTES_PER_SECOND, DISK_SETS_PER_SECOND, DISK_SECONDS = 125_000_000, 4000, 200


def a_follower(ensemble: Ensemble) -> Server:
    ensemble.wait()
    return next(server for server in ensemble.servers if server.mode() == "follower")


def pid_of(server: Server) -> int:
    assert server.process
    return int(server.process.pid)


def deep_sessions(parts: Parts) -> None:
    """One session on a follower, with round trips of 0, 2 and 30 ms between the servers."""
    def measure(shape: Shape, ensemble: Ensemble) -> Figures:
        return {"per_second": requests_per_second(a_follower(ensemble).port, shape, parts.scale.seconds)}

    for kind, round_trips in ((Ensemble, [0]), (Relayed, [2, 30])):
        with ExitStack() as stack:
            ensembles = {name: stack.enter_context(parts.running(name, parts.on_disk, kind))[0] for name in parts.commands}
            parts.warm(ensembles)
            for ms, shape in itertools.product(round_trips, SHAPES):
                for ensemble in ensembles.values():
                    if isinstance(ensemble, Relayed):
                        ensemble.set_round_trip(ms)
                parts.interleave(f"{shape}, {ms} ms", parts.scale.few, ensembles, partial(measure, shape))


def size_apache(parts: Parts, heap: str, snap_count: int = 3_000_000) -> None:
    """Gives Apache the heap and the settings that its users choose for a large tree."""
    java, _, *rest = parts.commands["apache"]
    parts.commands["apache"] = [java, f"-Xmx{heap}", f"-Dzookeeper.snapCount={snap_count}", *rest]


def each_once(parts: Parts, row: str, measure: Callable[[Parts, str], Figures]) -> None:
    """Each subject gets new servers. Creating their tree warms Apache up."""
    parts.interleave(row, 1, {name: name for name in parts.commands}, partial(measure, parts))


def fill(parts: Parts, ensemble: Ensemble, hosts: str, znodes: int, value_bytes: int) -> None:
    flags = ("-m", "create", "-c", 32, "-p", 16, "-n", znodes, "-s", value_bytes, "--warm-up", 0, "--keep")
    ensemble.bench(parts.binary, *flags, pids=False, hosts=hosts)


@contextmanager
def steady_sets(parts: Parts, ensemble: Ensemble, hosts: str, per_second: int) -> Iterator[None]:
    flags = ("-m", "set", "-c", 32, "-p", 64, "-r", per_second, "-t", 2 * REJOIN_SECONDS_MAX)
    with subprocess.Popen(ensemble.bench_command(parts.binary, *flags, hosts=hosts), stdout=subprocess.DEVNULL,
                          preexec_fn=dies_with_us) as load:  # noqa: PLW1509 - no threads
        try:
            yield
            if load.poll() is not None:
                raise SystemExit(f"void: the load on {ensemble.name} has ended early")
        finally:
            load.kill()


def seconds_to_rejoin(server: Server) -> float:
    """Starts a server. Returns the time until it serves, or `REJOIN_SECONDS_MAX` if it does not by then."""
    began = time.monotonic()
    server.start()
    while not server.mode() and time.monotonic() < began + REJOIN_SECONDS_MAX:
        time.sleep(0.1)
    return min(time.monotonic() - began, REJOIN_SECONDS_MAX)


def over_a_slow_link(parts: Parts, name: str) -> Figures:
    with parts.running(name, parts.on_disk, Relayed) as (ensemble, _):
        assert isinstance(ensemble, Relayed)
        follower = a_follower(ensemble)
        follower.kill()
        hosts = ensemble.hosts_without(follower)
        fill(parts, ensemble, hosts, parts.scale.znodes, 1024)
        with steady_sets(parts, ensemble, hosts, SETS_PER_SECOND):
            ensemble.links[follower.sid].bytes_per_second.value = LINK_BYTES_PER_SECOND
            return {"s": seconds_to_rejoin(follower)}


def rejoin(parts: Parts) -> None:
    """A follower rejoins a tree of 1 GB, while writes take 40 % of its link."""
    size_apache(parts, "4g")
    each_once(parts, "a follower rejoins", over_a_slow_link)


def under_a_quota(parts: Parts, name: str) -> Figures:
    with parts.running(name, parts.on_disk) as (ensemble, _):
        follower, leader = a_follower(ensemble), ensemble.leader()
        follower.kill()
        fill(parts, ensemble, ensemble.hosts_without(follower), parts.scale.znodes // 4, 1024)
        other = next(server for server in ensemble.servers if server not in (follower, leader))
        times: list[float] = []
        with cpu_quota(pid_of(leader), QUOTA_CORES):
            wait_ms = pauses.longest_wait_ms(other.port, lambda: times.append(seconds_to_rejoin(follower)), pauses.WRITE)
        return {"s": times[0], "wait_ms": wait_ms}


def quota(parts: Parts) -> None:
    """A leader with a CPU quota sends a tree of 250 MB, while a client of the other follower writes."""
    size_apache(parts, "4g")
    each_once(parts, "a leader with a quota", under_a_quota)


def on_a_cloud_disk(parts: Parts, name: str) -> Figures:
    with ExitStack() as stack:
        disk = LoopDisk(parts.on_disk, stack)
        ensemble, _ = stack.enter_context(parts.running(name, disk.mount_point, Standalone))
        fill(parts, ensemble, ensemble.hosts(), parts.scale.znodes // 5, 10_000)
        os.sync()
        server, written, began = ensemble.servers[0], disk.bytes_written(), time.time()
        seconds = max(3, DISK_SECONDS * parts.scale.znodes // FULL.znodes)
        with disk.throttled(pid_of(server), DISK_BYTES_PER_SECOND):
            report = ensemble.bench(parts.binary, "-m", "set", "-s", 10_000, "-c", 32, "-p", 64, "-r", DISK_SETS_PER_SECOND, "-t", seconds)
        return {"per_second": report["slowest_second"], "p999_ms": report["latency"]["p99.9"],
                "written_gb": (disk.bytes_written() - written) / 1e9,
                "snapshots": sum(file.stat().st_mtime > began for file in server.dir.glob("data/version-2/snapshot.*"))}


def cloud_disk(parts: Parts) -> None:
    """One server with a tree of 2 GB takes writes on a disk with 125 MB/s and 2 ms for a sync."""
    size_apache(parts, "8g")
    prefix = with_slow_syncs(parts.on_disk)
    parts.commands = {name: prefix + command for name, command in parts.commands.items()}
    each_once(parts, "a cloud disk", on_a_cloud_disk)


def with_many_znodes(parts: Parts, name: str) -> Figures:
    with parts.running(name, parts.on_disk, Standalone) as (ensemble, _):
        return pauses.measure(ensemble.servers[0].port, 10 * parts.scale.znodes)


def long_requests(parts: Parts) -> None:
    """One server has ten million znodes, and then as many watches."""
    size_apache(parts, "14g")
    each_once(parts, "pauses", with_many_znodes)


def light_load(parts: Parts) -> None:
    """2,000 sets a second, and one set at a time."""
    with parts.all_running(parts.on_disk) as ensembles:
        parts.warm(ensembles)
        for row, shape in (("paced sets", ("-c", 32, "-p", 64, "-r", 2000)), ("single sets", ("-c", 1, "-k", 100))):
            parts.interleave(row, parts.scale.many, ensembles, partial(parts.load, "set", shape, 2 * parts.scale.seconds))


def watchers(parts: Parts) -> None:
    """10,000 idle sessions watch one znode. Each change is timed until the last of them has its event."""
    def measure(ensemble: Ensemble) -> Figures:
        ensemble.wait()
        report = ensemble.bench(parts.binary, "-m", "watch", "-c", parts.scale.znodes // 100, "-t", 5 * parts.scale.seconds)
        return {"p50_ms": report["latency"]["p50"], "p99_ms": report["latency"]["p99"]}

    with parts.all_running(parts.on_disk) as ensembles:
        parts.warm(ensembles)
        for ensemble in ensembles.values():
            measure(ensemble)
        parts.interleave("10,000 watchers", parts.scale.few, ensembles, measure)


CONDITION_PARTS: dict[str, Callable[[Parts], None]] = {
    "deep-sessions": deep_sessions, "rejoin": rejoin, "cloud-disk": cloud_disk, "quota": quota, "long-requests": long_requests,
    "watchers": watchers, "light-load": light_load,
}

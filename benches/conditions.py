"""The parts of `make bench` with the conditions of real installations: deep sessions, distant servers, slow links and many watchers."""

# mypy: allow-untyped-calls

import itertools
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

from deep_session import Shape, requests_per_second
from parts import Parts
from relay import Relayed
from results import Figures
from versus import Ensemble, Server, dies_with_us

SHAPES = [Shape(*values) for values in itertools.product((64, 256, 1024), (10, 50), (False, True))]
# The link of a follower that rejoins, and the sets of 1 KB that take 40 % of it.
LINK_BYTES_PER_SECOND, SETS_PER_SECOND = 20e6, 8000
REJOIN_SECONDS_MAX = 300


def a_follower(ensemble: Ensemble) -> Server:
    ensemble.wait()
    return next(server for server in ensemble.servers if server.mode() == "follower")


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


def rejoin_seconds(parts: Parts, name: str) -> Figures:
    """The time until a follower serves, or `REJOIN_SECONDS_MAX` if it does not by then."""
    with parts.running(name, parts.on_disk, Relayed) as (ensemble, _), ExitStack() as stack:
        assert isinstance(ensemble, Relayed)
        follower = a_follower(ensemble)
        follower.kill()
        hosts = ensemble.hosts_without(follower)
        tree = ("-m", "create", "-c", 32, "-p", 16, "-n", parts.scale.znodes, "--warm-up", 0, "--keep")
        ensemble.bench(parts.binary, *tree, pids=False, hosts=hosts)
        sets = ("-m", "set", "-c", 32, "-p", 64, "-r", SETS_PER_SECOND, "-t", 2 * REJOIN_SECONDS_MAX)
        load = stack.enter_context(subprocess.Popen(ensemble.bench_command(parts.binary, *sets, hosts=hosts), stdout=subprocess.DEVNULL,
                                                    preexec_fn=dies_with_us))  # noqa: PLW1509 - no threads
        stack.callback(load.kill)
        ensemble.links[follower.sid].bytes_per_second.value = LINK_BYTES_PER_SECOND
        began = time.monotonic()
        follower.start()
        while follower.mode() != "follower" and time.monotonic() < began + REJOIN_SECONDS_MAX:
            time.sleep(0.1)
        if load.poll() is not None:
            raise SystemExit(f"void: the load on {name} has ended early")
        return {"s": min(time.monotonic() - began, REJOIN_SECONDS_MAX)}


def rejoin(parts: Parts) -> None:
    """A follower rejoins a tree of 1 GB, while writes take 40 % of its link. Creating the tree warms Apache up."""
    parts.commands["apache"] = [word.replace("-Xmx1g", "-Xmx4g") for word in parts.commands["apache"]]
    parts.interleave("a follower rejoins", 1, {name: name for name in parts.commands}, partial(rejoin_seconds, parts))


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


CONDITION_PARTS: dict[str, Callable[[Parts], None]] = {"deep-sessions": deep_sessions, "rejoin": rejoin, "watchers": watchers}

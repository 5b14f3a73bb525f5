"""The part of `make bench` with values of up to 900 KB, as Solr's states and configuration files have."""

# mypy: allow-untyped-calls

import json
import subprocess
import time
from collections import Counter
from contextlib import suppress
from functools import partial
from pathlib import Path

from conditions import pid_of, size_apache
from parts import Parts
from results import LARGE_LOADS, Figures
from versus import Ensemble, Server

SESSIONS, ZNODES = 12, 48
# Apache keeps its last 500 txns in memory. With sets of 900 KB, its servers run out of the usual heap of 1 GB.
APACHE_HEAP = "3g"
# The newest log file may be preallocated for so many bytes.
PREALLOCATED_MAX = 512 << 20


def thread_seconds(ensemble: Ensemble) -> dict[str, float]:
    """The CPU time of each thread of each server. The two threads that take turns at zkctl's main loop count as one."""
    seconds: Counter[str] = Counter()
    for server in ensemble.servers:
        for task in Path(f"/proc/{pid_of(server)}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):
                thread = "main loop" if (task / "comm").read_text().startswith("serve-") else task.name
                seconds[f"{server.sid} {thread}"] += int((task / "schedstat").read_text().split()[0])
    return {thread: nanoseconds / 1e9 for thread, nanoseconds in seconds.items()}


def free_written_log(server: Server) -> None:
    """Apache keeps up to 4 GB of log for each snapshot, which tmpfs cannot hold. These servers never read their logs again."""
    logs = sorted((server.dir / "data/version-2").glob("log.*"), key=lambda log: int(log.suffix[1:], 16))
    for log in logs:
        length = log.stat().st_size - (PREALLOCATED_MAX if log == logs[-1] else 0)
        if length > 0:
            subprocess.run(["fallocate", "--punch-hole", "--length", str(length), log], check=True)


def measure(parts: Parts, mix: str, kilobytes: int, ensemble: Ensemble) -> Figures:
    ensemble.wait()
    seconds, pids = 2 * parts.scale.seconds, ",".join(str(pid_of(server)) for server in ensemble.servers)
    flags = ("-m", mix, "-s", 1000 * kilobytes, "-c", SESSIONS, "-k", ZNODES, "-t", seconds, "--warm-up", 0.25, "--server-pids", pids)
    with subprocess.Popen(ensemble.bench_command(parts.binary, *flags), stdout=subprocess.PIPE) as load:
        # The threads are watched in the second half of the run, when the load has long created its znodes.
        time.sleep(seconds / 2)
        before, began = thread_seconds(ensemble), time.monotonic()
        time.sleep(seconds / 2)
        after, watched = thread_seconds(ensemble), time.monotonic() - began
        report = json.loads(load.communicate()[0] or "{}")
    if not report.get("operations") or report["errors"]:
        raise SystemExit(f"void: {ensemble.name} {flags}: {report.get('errors')}")
    for server in ensemble.servers if mix != "get" else ():
        subprocess.run([parts.binary, "purge", "-c", server.dir / "zoo.cfg", "-n", "3"], stdout=subprocess.DEVNULL, check=False)
        free_written_log(server)
    busiest = max(after[thread] - before.get(thread, 0) for thread in after) / watched
    return {"per_second": report["per_second"], "cpu_us": 10 * report["servers_per_100k"],
            "thread_us": 1e6 * busiest / report["per_second"]}


def measure_all(parts: Parts, place: str, directory: Path) -> None:
    with parts.all_running(directory) as ensembles:
        for ensemble in ensembles.values():
            for _ in range(parts.scale.most_warm_cycles if ensemble.apache else 1):
                parts.pipelined("mixed")(ensemble)
                measure(parts, "set", 100, ensemble)
        for row, (mix, kilobytes, where) in LARGE_LOADS.items():
            if where == place:
                parts.interleave(row, parts.scale.some, ensembles, partial(measure, parts, mix, kilobytes))


def large_values(parts: Parts) -> None:
    size_apache(parts, APACHE_HEAP)
    measure_all(parts, "tmpfs", parts.on_tmpfs)
    measure_all(parts, "disk", parts.on_disk)

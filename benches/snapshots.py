"""The part of `make bench` that shows how much clients feel a snapshot of a large tree: three servers on one disk, under a steady load."""

import json
import socket
import subprocess
import time
from contextlib import ExitStack
from functools import partial

from growth import Project, deployed
from parts import Parts
from results import Figures

# Sets a second, and as many gets.
RATE, VALUE_BYTES = 15_000, 250
# In units of `Scale.seconds`. The warm-up outlasts the writes that the creation of the tree has caused.
WARM_UP, WINDOW = 30, 40


def znode_count(port: int) -> int:
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(b"srvr")
        return int(connection.makefile().read().split("Node count:")[1].split()[0])


def load(stack: ExitStack, project: Project, mix: str, keys: int, seconds: float) -> subprocess.Popen[bytes]:
    """Starts a load, and returns when it has created its znodes."""
    servers, wanted = [f"127.0.0.1:{port}" for port in project.ports[::3]], znode_count(project.ports[0]) + keys
    flags = (f"-m {mix} -k {keys} -s {VALUE_BYTES} -r {RATE} -c 6 -p 10000 --warm-up {WARM_UP * seconds} -t {WINDOW * seconds} "
             "--keep --quiet -o json")
    process = stack.enter_context(subprocess.Popen([project.binary, "bench", *flags.split(), *servers], stdout=subprocess.PIPE))
    stack.callback(process.kill)
    while process.poll() is None and znode_count(project.ports[0]) < wanted:
        time.sleep(0.05)
    return process


def measure(parts: Parts, cause: str, binary: str) -> Figures:
    znodes, seconds, figures = 4 * parts.scale.znodes, parts.scale.seconds, {}
    # Each server then begins a snapshot after a third to two thirds of a window's sets.
    config = f"config: {{ snapCount: {round(RATE * WINDOW * seconds * 2 / 3)} }}\n" if cause == "snapCount" else ""
    with deployed(binary, parts.on_disk, config) as project, ExitStack() as stack:
        loads = {mix: load(stack, project, mix, keys, seconds) for mix, keys in (("set", znodes), ("get", znodes // 400))}
        if cause == "command":
            time.sleep(WARM_UP * seconds)
            figures["snapshot_s"] = project.operate("snapshot", "take")["ms"] / 1000
        for mix, process in loads.items():
            report = json.loads(process.communicate()[0] or "{}")
            if not report.get("operations") or report["errors"]:
                raise SystemExit(f"void: the load of {mix}s had the errors {report.get('errors')}")
            figures |= {f"{mix}_p50_ms": report["latency"]["p50"], f"{mix}_p999_ms": report["latency"]["p99.9"]}
    return figures


def during_snapshots(parts: Parts) -> None:
    for row, cause in (("without a snapshot", "none"), ("with `snapshot take`", "command"), ("with the servers' own snapshots", "snapCount")):
        parts.interleave(row, parts.scale.few, parts.builds, partial(measure, parts, cause))

"""The part of `make bench` with the load of a production ClickHouse: one server of each kind, with a large tree, while it writes snapshots."""

import json
import subprocess
import time
from functools import partial

from conditions import size_apache
from keeper import CHDB, OneServer, bench, running
from parts import Parts
from results import Figures

# What RaftKeeper has published: the sessions, and their requests a second.
SESSIONS, PUBLISHED_RATE = 226, 45_000
# The Keeper in chDB accepts 64 connections, and has some of its own.
KEEPER_SESSIONS = 56
# The txns between two snapshots of Keeper, which are also Apache's default.
SNAP_COUNT = 100_000
# In units of `Scale.seconds`.
PROBE, WINDOW = 20, 60
# A rate is sustained if this share of its requests is answered, and half of them within this number of milliseconds.
SUSTAINED_SHARE, SUSTAINED_P50_MS = 0.98, 100
RATE_STEP = 0.8


def load(parts: Parts, server: OneServer, sessions: int, rate: float, seconds: float) -> Figures:
    keys, seconds = parts.scale.znodes // 10, seconds * parts.scale.seconds
    flags = f"-m clickhouse -c {sessions} -p 1000 -k {keys} -s 250 -r {rate:.0f} -t {seconds} --keep -o json --quiet"
    report = json.loads(subprocess.check_output([parts.binary, "bench", *flags.split(), server.address]))
    if report["errors"] or not report["operations"]:
        raise SystemExit(f"void: {flags}: {report['operations']} operations, errors: {report['errors']}")
    has_snapshot = any(file.stat().st_mtime > time.time() - seconds for file in server.directory.rglob("snapshot[._]*"))
    if not has_snapshot:
        print("  no snapshot was written during this load", flush=True)
    return {"per_second": report["per_second"], "p50_ms": report["latency"]["p50"], "read_p999_ms": report["reads"]["p99.9"],
            "write_p999_ms": report["writes"]["p99.9"]}


def sustained_rate(parts: Parts, server: OneServer) -> float:
    rate: float = PUBLISHED_RATE
    while True:
        figures = load(parts, server, SESSIONS, rate, PROBE)
        print(f"  apache answers {figures['per_second']:,.0f} of {rate:,.0f} requests a second", flush=True)
        if figures["per_second"] >= SUSTAINED_SHARE * rate and figures["p50_ms"] <= SUSTAINED_P50_MS:
            return rate
        rate = min(RATE_STEP * rate, figures["per_second"])


def measure(parts: Parts, rates: list[float], name: str) -> Figures:
    """The first server, which must be Apache's, adds the rate for all to `rates`."""
    with running(parts, name, f"snapCount={SNAP_COUNT}\n") as server:
        bench(parts, server, "-m", "create", "-s", 250, "-c", 32, "-p", 16, "-n", 4 * parts.scale.znodes, "--warm-up", 0, "--keep")
        if not rates:
            rates.append(sustained_rate(parts, server))
        return load(parts, server, KEEPER_SESSIONS if name == "keeper" else SESSIONS, rates[0], WINDOW) | {"rate": rates[0]}


def clickhouse_load(parts: Parts) -> None:
    subprocess.run([CHDB / "install", "chdb"], check=True)
    size_apache(parts, "8g", SNAP_COUNT)
    names = {name: name for name in ("apache", *parts.builds, "keeper")}
    parts.interleave("ClickHouse's load", 1, names, partial(measure, parts, []))

"""Writes the figures of `make bench` into the manual: the tables and the chart of docs/performance.md, and the README's table."""

import itertools
from collections.abc import Iterator
from pathlib import Path

from deep_session import SHAPES, Shape
from results import (
    BOUNDED_KILOBYTES,
    CLIENTS,
    LARGE_LOADS,
    MIXES,
    PLACES,
    REJOIN_SECONDS_MAX,
    TOLERANCE,
    Results,
)

PAGE, README, CHART = "docs/performance.md", "README.md", "docs/pictures/performance.svg"
CLICKHOUSE = "docs/operating/clickhouse.md"
UNITS = {"bytes": " bytes", "per_second": "/s", "us": " µs", "ms": " ms", "s": " s", "mib": " MiB", "gb": " GB"}
FURTHER_PAGE = "docs/internals/measurements.md"
COLOURS = {"zkctl": "#1f6feb", "apache": "#9aa4af"}
FULL_LOADS = [(mix, "tmpfs") for mix in MIXES] + [("set", "disk"), ("create", "disk")]
# What the tables and the chart call the loads of `zkctl bench -m`.
LOAD_NAMES = {"get": "reads", "set": "writes", "create": "creates", "mixed": "90 % reads", "app": "sessions with watches"}
# The rows whose figure `s` is the time until a follower serves.
REJOINS = ("a follower rejoins", "a leader with a quota")
SPREAD = "lowest to highest round (zkctl; Apache)"

def number(value: float) -> str:
    """Three significant digits, or two below a hundred.

    >>> [number(value) for value in (0.0291, 3.66, 12.53, 31.48, 718_103.6)]
    ['0.029', '3.7', '13', '31', '718,000']
    """
    if value < 10:
        return f"{value:.1f}" if value >= 0.995 else f"{value:.2g}"
    return f"{value if value < 100 else float(f'{value:.3g}'):,.0f}"

def unit(key: str) -> str:
    return UNITS.get(key, UNITS.get(key.split("_")[-1], ""))

def is_given_up(results: Results, row: str, key: str, name: str) -> bool:
    return row in REJOINS and key == "s" and results.median(row, key, name) >= REJOIN_SECONDS_MAX

def cell(results: Results, row: str, key: str, name: str = "zkctl") -> str:
    """A median with the unit that its key ends with. A run that was given up has no time, and so no ratio.

    >>> results = Results([])
    >>> results.rows["a follower rejoins"] = {"zkctl": {"0": {"s": 102}}, "apache": {"0": {"s": REJOIN_SECONDS_MAX}}}
    >>> [cell(results, "a follower rejoins", "s", name) for name in COLOURS], gain(results, "a follower rejoins", "s")
    (['102 s', 'given up'], '–')
    """
    if is_given_up(results, row, key, name):
        return "given up"
    return number(results.median(row, key, name)) + unit(key)

def gain(results: Results, row: str, key: str, rival: str = "apache") -> str:
    """How many times better zkctl is, as the quotient of the two cells that the page shows."""
    if any(is_given_up(results, row, key, name) for name in ("zkctl", rival)):
        return "–"
    ours, theirs = (float(number(results.median(row, key, name)).replace(",", "")) for name in ("zkctl", rival))
    dividend, divisor = (ours, theirs) if key == "per_second" else (theirs, ours)
    # CPU times count in clock ticks, so that of a short run can be 0.
    return number(dividend / divisor) if divisor else "–"

def spread(results: Results, row: str, key: str) -> str:
    """The lowest and the highest round of zkctl, and of Apache."""
    rounds = ([run[key] for run in results.rows[row][name].values()] for name in COLOURS)
    return "; ".join(f"{number(min(values))}–{number(max(values))}{unit(key)}" if len(values) > 1 else "one run" for values in rounds)

def table(head: list[str], rows: list[list[str]]) -> str:
    """A table whose first column is text, and whose other columns are figures.

    >>> table(["load", "Apache", "Apache"], [])
    Traceback (most recent call last):
    ValueError: two columns have one name: load, Apache, Apache
    """
    if len(set(head)) < len(head):
        raise ValueError(f"two columns have one name: {', '.join(head)}")
    lines = ["| " + " | ".join(cells) + " |\n" for cells in (head, *rows)]
    return lines[0] + "|---|" + "--:|" * (len(head) - 1) + "\n" + "".join(lines[1:])

def of_both(*figures: str) -> list[str]:
    """The heads of zkctl's and Apache's column for each figure."""
    return [f"{figure}: {name}" for figure in figures for name in ("zkctl", "Apache")]

def beside_apache(results: Results, rows: list[tuple[str, str, str]]) -> str:
    lines = [[title, cell(results, row, key), cell(results, row, key, "apache"), gain(results, row, key), spread(results, row, key)]
             for title, row, key in rows]
    return table(["figure", "zkctl", "Apache", "ratio", SPREAD], lines)

def latencies(results: Results, row: str, name: str) -> str:
    return " / ".join(number(results.median(row, key, name)) for key in ("p50_ms", "p99_ms", "p999_ms")) + " ms"

def throughput(results: Results) -> str:
    rows = {f"{mix} on {place}": f"{LOAD_NAMES[mix]}, data on {place}" for mix, place in FULL_LOADS}
    lines = [
        [title, cell(results, row, "per_second"), cell(results, row, "per_second", "apache"), gain(results, row, "per_second"),
         spread(results, row, "per_second"), *(latencies(results, row, name) for name in COLOURS),
         *(cell(results, row, "cpu_us", name) for name in COLOURS)]
        for row, title in rows.items()
    ]
    return table(["load", "zkctl", "Apache", "ratio", SPREAD, *of_both("latency (p50 / p99 / p99.9)", "CPU per request")], lines)

def trees(results: Results) -> str:
    keys = ("load_us", "resident_mib", "restart_s")
    rows = (("zkctl, a million znodes", "a million", "zkctl"), ("zkctl, ten million znodes", "ten million", "zkctl"),
            ("Apache, a million znodes", "a million", "apache"))
    lines = [[title, *(cell(results, row, key, name) for key in keys)] for title, row, name in rows]
    return table(["tree, with values of 100 bytes", "time per create", "resident memory", "start after kill -9"], lines)

def figures(results: Results) -> str:
    setup = results.setups[0]
    light = [("median latency of a read, one at a time", "one get", "p50_ms"), ("median latency of a write, one at a time", "one set", "p50_ms"),
             ("median latency at 2,000 writes a second", "2,000 sets a second", "p50_ms"),
             ("p99.9 latency at 2,000 writes a second", "2,000 sets a second", "p999_ms"),
             ("resident memory of an idle server", "idle", "resident_mib")]
    starts = [("time to start three empty servers", "start", "ms")]
    commands = [["`zkctl status`", cell(results, "status", "ms")], ["`zkctl deploy` with nothing to change", cell(results, "second deploy", "ms")]]
    return f"""**Measured:** {setup["build"]}, and Apache ZooKeeper {setup["apache"]}. **Hardware:** {setup["hardware"]}.

## Throughput

![Requests per second of zkctl and of Apache ZooKeeper under five loads]({CHART.removeprefix("docs/")})

The ensemble has three servers. The load comes from 32 connections, each with 16 requests in flight.

{throughput(results)}
For comparison, a server that replies without storing or replicating anything (`zkctl bench --null`) uses {cell(results, "set, null server", "cpu_us")} of CPU per write.

## Light load

These figures were measured on three servers, with their data on disk.

{beside_apache(results, light)}
## Start

{beside_apache(results, starts)}
## Large trees

These figures were measured on one standalone server, with its data on disk.

{trees(results)}
## Commands over ssh

A single sshd on the loopback interface stands in for three hosts. Most of the time is OpenSSH's key exchange.

{table(["command", "time"], commands)}"""

def headlines(results: Results) -> str:
    rows = (("reads of 1 KB; three servers on tmpfs", "get on tmpfs", "per_second"),
            ("writes of 1 KB; three servers on disk", "set on disk", "per_second"),
            ("restart with a million znodes; one server on disk", "a million", "restart_s"),
            ("memory of one idle server", "idle", "resident_mib"))
    lines = [[title, cell(results, row, key), cell(results, row, key, "apache"), gain(results, row, key)] for title, row, key in rows]
    setup = results.setups[0]
    return table(["figure", "zkctl", "Apache", "ratio"], lines) + f"\nMeasured with {setup['build']}, and Apache ZooKeeper {setup['apache']}.\n"

def chart(results: Results) -> str:
    """A pair of bars for each load, all on one scale."""
    highest = max(results.median(f"{mix} on tmpfs", "per_second", name) for mix in MIXES for name in COLOURS)
    left, longest, top, pitch = 168, 456, 72, 54
    height = top + pitch * len(MIXES)
    shapes = [f'<rect width="720" height="{height}" rx="6" fill="#fff"/>',
              '<text x="16" y="26" font-size="15" font-weight="bold">Requests per second, three servers on tmpfs</text>']
    for x, name, title in ((left, "zkctl", "zkctl"), (left + 76, "apache", f"Apache ZooKeeper {results.setups[0]['apache']}")):
        shapes += [f'<rect x="{x}" y="41" width="12" height="12" fill="{COLOURS[name]}"/>', f'<text x="{x + 18}" y="52">{title}</text>']
    for at, mix in enumerate(MIXES):
        rates = {name: results.median(f"{mix} on tmpfs", "per_second", name) for name in COLOURS}
        shapes.append(f'<text x="{left - 10}" y="{top + at * pitch + 24}" text-anchor="end">{LOAD_NAMES[mix]}</text>')
        for line, (name, rate) in enumerate(rates.items()):
            y, width = top + at * pitch + line * 20, round(longest * rate / highest)
            shapes += [f'<rect x="{left}" y="{y}" width="{width}" height="18" fill="{COLOURS[name]}"/>',
                       f'<text x="{left + width + 6}" y="{y + 14}">{number(rate)}</text>']
    head = f'<svg xmlns="http://www.w3.org/2000/svg" width="720" height="{height}" font-family="sans-serif" font-size="13" fill="#1f2328">'
    return "\n".join([head, *shapes, "</svg>\n"])

def failovers(results: Results) -> str:
    def pause(row: str, probe: str, name: str) -> str:
        disconnects, errors = (sum(run[f"{probe}_{key}"] for run in results.rows[row][name].values()) for key in ("disconnects", "errors"))
        return cell(results, row, f"{probe}_ms", name) + (" *" if disconnects or errors else "")
    setup = results.setups[0]
    lines = [[f"{client}, at {'the' if place == 'leader' else 'a'} {place}",
              *(pause(row, f"{client}_{place}", name) for row in ("leader killed", "leader frozen") for name in COLOURS)]
             for place in PLACES for client in CLIENTS]
    return (table(["client", *of_both("leader killed", "leader frozen")], lines)
            + f"\nMeasured with {setup['build']}, and Apache ZooKeeper {setup['apache']}.\n")

def failover_headline(results: Results) -> str:
    ours, theirs = (cell(results, "leader killed", "Java_follower_ms", name) for name in COLOURS)
    ours_at_leader, theirs_at_leader = (cell(results, "leader killed", "Java_leader_ms", name) for name in COLOURS)
    return (f"When the leader is killed, a Java client of a follower waits {ours} for its next write; with Apache's servers, {theirs}.\n"
            f"A Java client of the leader itself must reconnect, and waits {ours_at_leader}; with Apache's servers, {theirs_at_leader}.\n")

def weakest_deep_sessions(results: Results) -> Iterator[tuple[Shape, int]]:
    """For each round trip and depth, the load with the lowest ratio, and any other one in which Apache is ahead."""
    for ms, depth in itertools.product((0, 2, 30), sorted({shape.in_flight for shape in SHAPES})):
        rows = {shape: f"{shape}, {ms} ms" for shape in SHAPES if shape.in_flight == depth}
        ratios = {shape: results.median(row, "per_second") / results.median(row, "per_second", "apache") for shape, row in rows.items()}
        yield from ((shape, ms) for shape, ratio in ratios.items() if ratio == min(ratios.values()) or ratio * TOLERANCE < 1)

def deep_session(shape: Shape, round_trip_ms: int) -> str:
    """The title of a deep session's row.

    >>> deep_session(Shape(1024, 10, True), 2)
    'one session with 1,024 requests in flight: 10 % writes, each with a sync; round trip of 2 ms'
    """
    writes = f"{shape.write_percent} % writes{', each with a sync' if shape.syncs else ''}"
    return f"one session with {shape.in_flight:,} requests in flight: {writes}; round trip of {round_trip_ms} ms"

def conditions(results: Results) -> str:
    rows = [(deep_session(shape, ms), f"{shape}, {ms} ms", "per_second") for shape, ms in weakest_deep_sessions(results)]
    rows += [("slow link: time until the follower serves", "a follower rejoins", "s"),
             ("cloud disk: writes in the worst second", "a cloud disk", "per_second"),
             ("cloud disk: p99.9 latency of writes", "a cloud disk", "p999_ms"),
             ("cloud disk: bytes written", "a cloud disk", "written_gb"),
             ("CPU quota: time until the follower serves", "a leader with a quota", "s"),
             ("CPU quota: longest write", "a leader with a quota", "wait_ms"),
             ("ten million children: longest read while they are created", "pauses", "create_ms"),
             ("ten million children: longest read while they are counted", "pauses", "count_ms"),
             ("ten million children: longest read while they are listed", "pauses", "list_ms"),
             ("ten million watches: longest read while they are set", "pauses", "watch_ms"),
             ("time until 10,000 watchers have the event of one write", "10,000 watchers", "p50_ms"),
             ("CPU time per write at 2,000 writes a second", "paced sets", "cpu_us"),
             ("p99 latency of a write, one at a time", "single sets", "p99_ms")]
    setup = results.setups[0]
    lines = [[title, *(cell(results, row, key, name) for name in COLOURS), gain(results, row, key)] for title, row, key in rows]
    return (table(["figure", "zkctl", "Apache", "ratio"], lines)
            + f"\nMeasured with {setup['build']}, and Apache ZooKeeper {setup['apache']}.\n")

def large_values(results: Results) -> str:
    lines = [[f"{LOAD_NAMES[mix]} of {kilobytes} KB, data on {place}",
              cell(results, row, "per_second"), cell(results, row, "per_second", "apache"), gain(results, row, "per_second"),
              spread(results, row, "per_second"), *(cell(results, row, key, name) for key in ("cpu_us", "thread_us") for name in COLOURS)]
             for row, (mix, kilobytes, place) in LARGE_LOADS.items()]
    setup = results.setups[0]
    return (table(["load", "zkctl", "Apache", "ratio", SPREAD, *of_both("CPU per request", "busiest thread")], lines)
            + f"\nMeasured with {setup['build']}, and Apache ZooKeeper {setup['apache']}.\n")

def bounded_disk(results: Results) -> str:
    lines = [[f"{kilobytes} KB", *(f"{results.median(f'{kilobytes} KB, bounded', key, name):.2f}"
                                   for key in ("disk_share", "amplification") for name in COLOURS)] for kilobytes in BOUNDED_KILOBYTES]
    setup = results.setups[0]
    return (table(["value", *of_both("share of the disk's rate", "bytes on disk per byte of value")], lines)
            + f"\nMeasured with {setup['build']}, and Apache ZooKeeper {setup['apache']}.\n")

def beside_keeper(results: Results) -> str:
    rows = (("reads", "gets beside Keeper", "per_second"), ("writes", "sets beside Keeper", "per_second"),
            ("median latency of a write, one at a time", "a lone set beside Keeper", "p50_ms"),
            ("resident memory per znode of 100 bytes", "znodes beside Keeper", "bytes"),
            ("KeeperMap: insert of 5,000 keys", "KeeperMap", "insert_ms"), ("KeeperMap: scan of 5,000 keys", "KeeperMap", "scan_ms"))
    lines = [[title, cell(results, row, key), cell(results, row, key, "keeper"), gain(results, row, key, "keeper")] for title, row, key in rows]
    setup = results.setups[0]
    return table(["figure", "zkctl", "Keeper", "ratio"], lines) + f"\nMeasured with {setup['build']}.\n"

def clickhouse_load(results: Results) -> str:
    row, setup = "ClickHouse's load", results.setups[0]
    lines = [[title, *(cell(results, row, key, name) for key in ("per_second", "p50_ms", "read_p999_ms", "write_p999_ms"))]
             for name, title in (("zkctl", "zkctl"), ("apache", "Apache"), ("keeper", "Keeper"))]
    return (table(["server", "answered", "p50", "p99.9 of reads", "p99.9 of multis"], lines)
            + f"\nThe rate was {number(results.median(row, 'rate'))} requests a second. "
            + f"Measured with {setup['build']}, and Apache ZooKeeper {setup['apache']}.\n")

def many_sessions(results: Results) -> str:
    rows = {LOAD_NAMES[mix]: f"{mix}, 200 sessions" for mix in ("get", "set")}
    lines = [[title, *(cell(results, row, "per_second", name) for name in (*COLOURS, "null")), gain(results, row, "per_second")]
             for title, row in rows.items()]
    setup = results.setups[0]
    return (table(["load", "zkctl", "Apache", "null server", "ratio to Apache"], lines)
            + f"\nMeasured with {setup['build']}, and Apache ZooKeeper {setup['apache']}.\n")

def snapshots(results: Results) -> str:
    lines = [[row, *(cell(results, row, key) for key in ("set_p50_ms", "set_p999_ms", "get_p999_ms"))] for row in results.rows]
    setup = results.setups[0]
    return (table(["40 s", "sets: p50", "sets: p99.9", "gets: p99.9"], lines)
            + f"\n`snapshot take` took {cell(results, 'with `snapshot take`', 'snapshot_s')}. Measured with {setup['build']}.\n")

def commands(results: Results) -> str:
    def time(row: str) -> str:
        return cell(results, row, "ms") if row in results.rows else ""

    names = [row.removesuffix(", small") for row in results.rows if row.endswith(", small") and "from far" not in row]
    lines = [[name, time(f"{name}, small"), time(f"{name}, large"),
              time(f"{name} from far, small"), time(f"{name} from far, large")] for name in names]
    setup = results.setups[0]
    return (table(["command", "small", "large", "far, small", "far, large"], lines)
            + f"\nMeasured with {setup['build']}.\n")

def fill(block: str, texts: dict[str, str], root: Path, to: Path) -> None:
    """Replaces what stands between the marks of `block` in each page. Pages that `to` lacks are taken from `root`."""
    begin, end = f"<!-- {block}: begin -->\n", f"<!-- {block}: end -->\n"
    for name, text in texts.items():
        head, _, rest = ((to if (to / name).is_file() else root) / name).read_text(encoding="utf-8").partition(begin)
        _, found, tail = rest.partition(end)
        if not found:
            raise SystemExit(f"{name} lacks the lines {begin.strip()} and {end.strip()}, between which the figures stand")
        (to / name).parent.mkdir(parents=True, exist_ok=True)
        (to / name).write_text(head + begin + text + end + tail, encoding="utf-8")

def write_failover(results: Results, root: Path, to: Path) -> None:
    fill("failover", {PAGE: failovers(results), README: failover_headline(results)}, root, to)
    print(f"wrote the failover figures of {PAGE} and {README} in {to}")

def write_large_values(results: Results, root: Path, to: Path) -> None:
    fill("large values", {PAGE: large_values(results)}, root, to)
    print(f"wrote the large values of {PAGE} in {to}")

def write_conditions(results: Results, root: Path, to: Path) -> None:
    fill("conditions", {FURTHER_PAGE: conditions(results)}, root, to)
    print(f"wrote the real conditions of {FURTHER_PAGE} in {to}")

def write_commands(results: Results, root: Path, to: Path) -> None:
    fill("commands", {FURTHER_PAGE: commands(results)}, root, to)
    print(f"wrote the commands of {FURTHER_PAGE} in {to}")

def write_bounded_disk(results: Results, root: Path, to: Path) -> None:
    fill("bounded disk", {FURTHER_PAGE: bounded_disk(results)}, root, to)
    print(f"wrote the bounded disk of {FURTHER_PAGE} in {to}")

def write_snapshots(results: Results, root: Path, to: Path) -> None:
    fill("snapshots", {FURTHER_PAGE: snapshots(results)}, root, to)
    print(f"wrote the snapshots of {FURTHER_PAGE} in {to}")

def write_clickhouse(results: Results, root: Path, to: Path) -> None:
    fill("production load", {CLICKHOUSE: clickhouse_load(results)}, root, to)
    print(f"wrote the production load of {CLICKHOUSE} in {to}")

def write_many_sessions(results: Results, root: Path, to: Path) -> None:
    fill("many sessions", {FURTHER_PAGE: many_sessions(results)}, root, to)
    print(f"wrote the many sessions of {FURTHER_PAGE} in {to}")

def write_keeper(results: Results, root: Path, to: Path) -> None:
    fill("keeper", {CLICKHOUSE: beside_keeper(results)}, root, to)
    print(f"wrote the figures of {CLICKHOUSE} in {to}")

def write(results: Results, root: Path, to: Path) -> None:
    """Writes the pages of the repository at `root`, with these figures, below `to`."""
    (to / CHART).parent.mkdir(parents=True, exist_ok=True)
    (to / CHART).write_text(chart(results), encoding="utf-8")
    fill("figures", {PAGE: figures(results), README: headlines(results)}, root, to)
    print(f"wrote {PAGE}, {CHART} and {README} in {to}")

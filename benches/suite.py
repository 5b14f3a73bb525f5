#!/usr/bin/env python3
"""`make bench`: measures zkctl beside Apache ZooKeeper, and writes the figures into docs/performance.md and the README.

    benches/suite.py [--binary ZKCTL] [--before COMMIT] [--parts tmpfs,disk]

Without --binary it builds the `dist` profile, as releases do; with PGO=1, with profile-guided optimization. Without ZK_CLASSPATH it
fetches Apache ZooKeeper 3.10 with Maven. Each part's raw figures are saved in target/bench; each table is written when all its parts have
some of the same binary. The parts cloud-disk, bounded-disk and quota need root, and the parts keeper and clickhouse fetch ClickHouse (480 MB) with pip.
With any option of benches/versus.py, such as
--only, that program runs instead, and no page is written.
"""

import argparse
import hashlib
import os
import platform
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

import page
from bounded_disk import bounded_disk
from clickhouse import clickhouse_load
from conditions import CONDITION_PARTS
from failover import maven_jars
from growth import command_growth
from keeper import beside_keeper
from large_values import large_values
from parts import FULL, SMOKE, USUAL_PARTS, Parts
from results import Results, Setup, save
from snapshots import during_snapshots
from versus import ROOT

PARTS = USUAL_PARTS | CONDITION_PARTS | {"large-values": large_values, "keeper": beside_keeper, "commands": command_growth,
                                       "snapshots": during_snapshots, "clickhouse": clickhouse_load, "many-sessions": Parts.many_sessions,
                                       "bounded-disk": bounded_disk}


def build() -> str:
    if os.environ.get("PGO") == "1":
        return subprocess.check_output([ROOT / "packaging/pgo"], text=True).strip()
    subprocess.run(["cargo", "build", "--profile", "dist", "--locked", "--bin", "zkctl"], cwd=ROOT, check=True)
    return str(ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "dist/zkctl")


def program(path: str) -> str:
    if not (Path(path).is_file() and os.access(path, os.X_OK)):
        raise SystemExit(f"{path} is not an executable file; name a zkctl binary")
    return str(Path(path).resolve())


def earlier(name: str) -> str:
    if "/" in name or Path(name).is_file():
        return program(name)
    return subprocess.check_output([ROOT / "tests/releases/build", name], text=True).strip()


def fetch_apache() -> None:
    """Sets ZK_CLASSPATH, unless the user has. The jars are those that the tests use."""
    if not shutil.which(os.environ.get("JAVA", "java")):
        raise SystemExit("Apache ZooKeeper needs Java; install default-jre-headless, or set JAVA")
    if not os.environ.get("ZK_CLASSPATH"):
        os.environ["ZK_CLASSPATH"] = maven_jars("zookeeper-3.10")


def find(pattern: str, text: str) -> str:
    found = re.search(pattern, text, re.MULTILINE)
    return found[1].strip() if found else "unknown"


def describe(binary: str, before: str | None) -> Setup:
    version = subprocess.check_output([binary, "--version"], text=True)
    java = [os.environ.get("JAVA", "java"), "-cp", os.environ["ZK_CLASSPATH"], "org.apache.zookeeper.version.VersionInfoMain"]
    processor = find(r"^model name\s*:(.*)", Path("/proc/cpuinfo").read_text())
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    system = platform.freedesktop_os_release().get("PRETTY_NAME", "Linux")
    return {
        "build": f"{version.splitlines()[0]}, built {'with' if '(PGO)' in version else 'without'} profile-guided optimization",
        "sha256": hashlib.sha256(Path(binary).read_bytes()).hexdigest(),
        "apache": find(r"version (\d+\.\d+\.\d+)", subprocess.check_output(java, text=True)),
        "hardware": f"{len(os.sched_getaffinity(0))} cores ({processor}), {memory:.0f} GiB of memory, {system}",
        "before": find(r"(\d+\.\d+\.\d+)", subprocess.check_output([before, "--version"], text=True)) if before else "",
    }


def measure(options: argparse.Namespace, names: list[str], out: Path) -> list[str]:
    """Runs these parts, and returns those that failed."""
    fetch_apache()
    before = earlier(options.before) if options.before else None
    binary = program(options.binary or build())
    setup, failed = describe(binary, before), []
    print(f"{binary}: {setup['build']}; Apache ZooKeeper {setup['apache']}; {setup['hardware']}", flush=True)
    for name in names:
        print(f"\n{name}", flush=True)
        os.sync()
        began = time.monotonic()
        with tempfile.TemporaryDirectory(dir=options.disk) as disk, tempfile.TemporaryDirectory(dir=options.tmpfs) as tmpfs:
            parts = Parts(binary, before, SMOKE if options.smoke else FULL, Path(disk).resolve(), Path(tmpfs).resolve())
            try:
                PARTS[name](parts)
            except (Exception, SystemExit):  # noqa: BLE001 - the other parts must still run
                traceback.print_exc()
                failed.append(name)
        save(out / f"{name}{'.failed' if name in failed else ''}.json", setup, parts.rows)
        print(f"  {'FAILED after' if name in failed else 'took'} {time.monotonic() - began:.0f} s", flush=True)
    return failed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False)
    parser.add_argument("--binary", help="the zkctl to measure, which also generates the load")
    parser.add_argument("--before", metavar="COMMIT|BINARY", help="an earlier zkctl to compare with; its figures are printed, but not written into the manual")
    parser.add_argument("--parts", default=",".join(PARTS), help=f"of: {', '.join(PARTS)}; or none, to write the pages from saved figures")
    parser.add_argument("--smoke", action="store_true", help="try every part briefly; figures and pages go to target/bench-smoke")
    parser.add_argument("--disk", metavar="DIR", default=ROOT / "target", help="for the servers' data; needs 30 GB")
    parser.add_argument("--tmpfs", metavar="DIR", default="/dev/shm", help="for the servers' data in memory; needs 12 GB")
    options, others = parser.parse_known_args()
    if others:
        if not any(word.startswith("--other") for word in others):
            fetch_apache()
        os.execv(sys.executable, [sys.executable, str(ROOT / "benches/versus.py"), *sys.argv[1:], "--binary", program(options.binary or build())])
    names = [name for name in options.parts.split(",") if name != "none"]
    for name in set(names) - PARTS.keys():
        parser.error(f"no such part: {name}; there are {', '.join(PARTS)}")
    out = ROOT / ("target/bench-smoke" if options.smoke else "target/bench")
    out.mkdir(parents=True, exist_ok=True)
    for directory in (options.disk, options.tmpfs):
        if not Path(directory).is_dir():
            parser.error(f"{directory} is not a directory")
    failed = measure(options, names, out) if names else []
    saved = [name for name in PARTS if name not in failed and (out / f"{name}.json").is_file()]
    results = Results(out / f"{name}.json" for name in saved)
    results.compare(out / "comparison.json")
    for needed, write in ((["clients"], page.write_failover), (["large-values"], page.write_large_values), (["keeper"], page.write_keeper),
                          (["commands"], page.write_commands), (["snapshots"], page.write_snapshots), (["clickhouse"], page.write_clickhouse),
                          (["many-sessions"], page.write_many_sessions), (["bounded-disk"], page.write_bounded_disk),
                          (CONDITION_PARTS, page.write_conditions), (USUAL_PARTS, page.write)):
        if missing := [name for name in needed if name not in saved]:
            print(f"some figures are not written without those of: --parts {','.join(missing)}", file=sys.stderr)
            continue
        figures = Results(out / f"{name}.json" for name in needed)
        if len({setup["sha256"] for setup in figures.setups}) > 1:
            print(f"some figures in {out} are of different binaries; run: --parts {','.join(needed)}", file=sys.stderr)
        else:
            write(figures, ROOT, out if options.smoke else ROOT)
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except subprocess.CalledProcessError as error:
        sys.exit(f"{error.cmd[0]} exited with {error.returncode}")
    except KeyboardInterrupt:
        sys.exit(130)

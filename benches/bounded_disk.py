"""The part of `make bench` in which the disk's bandwidth limits large writes: one server, on a disk with the rate of a cloud's."""

# mypy: allow-untyped-calls

from contextlib import ExitStack
from functools import partial

from conditions import DISK_BYTES_PER_SECOND, pid_of, size_apache
from large_values import APACHE_HEAP, SESSIONS, ZNODES
from parts import Parts, Standalone
from results import BOUNDED_KILOBYTES, Figures
from throttles import LoopDisk

# In units of `Scale.seconds`.
WINDOW = 15


def measure(parts: Parts, disk: LoopDisk, kilobytes: int, name: str) -> Figures:
    with parts.running(name, disk.mount_point, Standalone) as (ensemble, _):
        flags = ("-m", "set", "-s", 1000 * kilobytes, "-c", SESSIONS, "-k", ZNODES, "--warm-up", 0, "--keep")
        with disk.throttled(pid_of(ensemble.servers[0]), DISK_BYTES_PER_SECOND):
            ensemble.bench(parts.binary, *flags, "-t", WINDOW * parts.scale.seconds / 2)
            written = disk.bytes_written()
            report = ensemble.bench(parts.binary, *flags, "-t", WINDOW * parts.scale.seconds)
            written = disk.bytes_written() - written
    return {"per_second": report["per_second"], "amplification": written / (1000 * kilobytes * (report["operations"] + ZNODES)),
            "disk_share": 1000 * kilobytes * report["per_second"] / DISK_BYTES_PER_SECOND}


def bounded_disk(parts: Parts) -> None:
    size_apache(parts, APACHE_HEAP)
    with ExitStack() as stack:
        disk, names = LoopDisk(parts.on_disk, stack), {name: name for name in parts.commands}
        for kilobytes in BOUNDED_KILOBYTES:
            parts.interleave(f"{kilobytes} KB, bounded", 1, names, partial(measure, parts, disk, kilobytes))

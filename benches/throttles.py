"""CPU quotas and slow disks for servers, by cgroups of either version. They need root."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

CGROUPS = Path("/sys/fs/cgroup")
IS_V2 = (CGROUPS / "cgroup.controllers").exists()
PERIOD_US = 100_000
IMAGE_BYTES = 40 << 30


@contextmanager
def cgroup_with(pid: int, controller: str) -> Iterator[Path]:
    """A new cgroup that holds this process."""
    root = CGROUPS if IS_V2 else CGROUPS / controller
    if IS_V2:
        (root / "cgroup.subtree_control").write_text(f"+{controller}")
    group = root / f"zkctl-bench-{pid}"
    group.mkdir()
    try:
        (group / "cgroup.procs").write_text(str(pid))
        yield group
    finally:
        for member in (group / "cgroup.procs").read_text().split():
            (root / "cgroup.procs").write_text(member)
        group.rmdir()


@contextmanager
def cpu_quota(pid: int, cores: float) -> Iterator[None]:
    quota_us = round(cores * PERIOD_US)
    with cgroup_with(pid, "cpu") as group:
        if IS_V2:
            (group / "cpu.max").write_text(f"{quota_us} {PERIOD_US}")
        else:
            (group / "cpu.cfs_period_us").write_text(str(PERIOD_US))
            (group / "cpu.cfs_quota_us").write_text(str(quota_us))
        yield


class LoopDisk:
    """An ext4 file system on a loop device, with its image and its mount point in `base`. `stack` removes it."""

    def __init__(self, base: Path, stack: ExitStack) -> None:
        image, self.mount_point = base / "image", base / "disk"
        with image.open("wb") as file:
            file.truncate(IMAGE_BYTES)
        stack.callback(image.unlink)
        self.device = subprocess.check_output(["losetup", "--find", "--show", "--direct-io=on", image], text=True).strip()
        stack.callback(subprocess.call, ["losetup", "--detach", self.device])
        subprocess.run(["mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", self.device], check=True)
        self.mount_point.mkdir(exist_ok=True)
        subprocess.run(["mount", self.device, self.mount_point], check=True)
        stack.callback(subprocess.call, ["umount", self.mount_point])

    def bytes_written(self) -> int:
        return 512 * int(Path("/sys/block", Path(self.device).name, "stat").read_text().split()[6])

    @contextmanager
    def throttled(self, pid: int, bytes_per_second: int) -> Iterator[None]:
        """Limits the writes of this process to the disk."""
        number = os.stat(self.device).st_rdev
        device = f"{os.major(number)}:{os.minor(number)}"
        if IS_V2:
            with cgroup_with(pid, "io") as group:
                (group / "io.max").write_text(f"{device} wbps={bytes_per_second}")
                yield
            return
        # Cgroup v1 charges writeback to the root cgroup, so the limit for this device must stand there.
        limits = CGROUPS / "blkio/blkio.throttle.write_bps_device"
        limits.write_text(f"{device} {bytes_per_second}")
        try:
            yield
        finally:
            limits.write_text(f"{device} 0")


def with_slow_syncs(base: Path) -> list[str]:
    """The words before a command that make each of its syncs take 2 ms longer."""
    library = base / "slow_sync.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("slow_sync.c")], check=True)
    return ["env", f"LD_PRELOAD={library}"]

"""Three hosts for the operator's commands: one sshd on three loopback addresses, with OpenSSH's default algorithms."""

# mypy: allow-untyped-calls

import getpass
import json
import os
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from versus import PATIENCE, free_ports

ADDRESSES = ("127.0.0.1", "127.0.0.2", "127.0.0.3")
# HOME is an empty directory, so that the figures do not include this user's start-up files.
SSHD = """HostKey {dir}/host_key
AuthorizedKeysFile {dir}/key.pub
SetEnv HOME={dir}
PidFile none
UsePAM no
StrictModes no
PasswordAuthentication no
KbdInteractiveAuthentication no
"""


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((ADDRESSES[-1], port)) == 0


@contextmanager
def sshd(directory: Path) -> Iterator[int]:
    """Runs an sshd that admits this user with `directory/key`. Yields its port."""
    program = shutil.which("sshd", path=f"{os.environ['PATH']}:/usr/sbin")
    if not program:
        raise SystemExit("the operator's commands are measured over ssh; install openssh-server")
    if os.geteuid() == 0:
        Path("/run/sshd").mkdir(exist_ok=True)
    for key in ("host_key", "key"):
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", directory / key], check=True)
    (port,) = free_ports(1)
    config = directory / "sshd_config"
    config.write_text(SSHD.format(dir=directory) + "".join(f"ListenAddress {address}:{port}\n" for address in ADDRESSES))
    log = directory / "sshd.log"
    process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", program, "-D", "-E", log, "-f", config], stdin=subprocess.DEVNULL)
    try:
        deadline = time.monotonic() + PATIENCE
        while not listens(port):
            if process.poll() is not None or time.monotonic() > deadline:
                raise SystemExit(f"sshd does not listen:\n{log.read_text()}")
            time.sleep(0.01)
        yield port
    finally:
        process.kill()
        process.wait()


class Project:
    """An operator's directory, whose inventory has one server on each host."""

    def __init__(self, binary: str, directory: Path, keys: Path, ssh_port: int) -> None:
        self.binary, self.dir = binary, directory
        ports = iter(free_ports(3 * len(ADDRESSES)))
        nodes = [
            {"name": f"zk{sid}", "id": sid, "host": address, "paths": {"dir": str(directory / f"host{sid}/zk")}}
            | {f"{kind}_port": next(ports) for kind in ("client", "quorum", "election")}
            for sid, address in enumerate(ADDRESSES, 1)
        ]
        ssh = {"user": getpass.getuser(), "port": ssh_port, "key": str(keys / "key"), "known_hosts": str(keys / "known_hosts"), "host_keys": "accept-new", "connect_timeout": 30}
        # Two builds deploy to the same hosts, where each ensemble needs its own name.
        inventory = {"cluster": f"bench-{directory.name}", "ssh": ssh, "service": {"manager": "process"}, "nodes": nodes}
        (directory / "inventories").mkdir(parents=True)
        (directory / "inventories/bench.yaml").write_text(json.dumps(inventory, indent=1))

    def seconds(self, *words: str) -> float:
        """Runs a command, which must succeed, and returns its time."""
        environment = {name: value for name, value in os.environ.items() if name != "ZKCTL_INVENTORY"}
        began = time.monotonic()
        done = subprocess.run([self.binary, *words], cwd=self.dir, env=environment, stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, check=False)
        if done.returncode != 0:
            raise SystemExit(f"{self.binary} {' '.join(words)} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
        return time.monotonic() - began

    def kill_servers(self) -> None:
        """They are detached, so they would outlive the benchmark."""
        for state in self.dir.glob("host*/*/run/server.json"):
            pid = json.loads(state.read_text())["pid"]
            with suppress(FileNotFoundError, ProcessLookupError):
                if bytes(self.dir) in Path(f"/proc/{pid}/cmdline").read_bytes():
                    os.kill(pid, signal.SIGKILL)

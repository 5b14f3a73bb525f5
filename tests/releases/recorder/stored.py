"""Lets a release store znodes, and keeps what it wrote: data directories, host state, the inventory, backups, an export."""

import gzip
import io
import re
import shutil
import socket
import struct
import subprocess
import tarfile
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from .project import PORTS, Project

HEADER = """\
# PATH, data in hex, ACL, czxid mzxid ctime mtime version cversion aversion ephemeralOwner dataLength numChildren pzxid
# Written by tests/releases/record.py.
"""
CREATE, DELETE, GET_DATA, SET_DATA, GET_ACL, SET_ACL, GET_CHILDREN, SYNC, MULTI, CONTAINER = 1, 2, 4, 5, 6, 7, 8, 9, 14, 19
CLOSE = -11
Address = tuple[str, int]


def integer(value: int) -> bytes:
    return struct.pack(">i", value)


def buffer(value: bytes | str | None) -> bytes:
    data = value.encode() if isinstance(value, str) else value
    return integer(-1) if data is None else integer(len(data)) + data


def acl(*entries: tuple[int, str, str]) -> bytes:
    return integer(len(entries)) + b"".join(integer(perms) + buffer(a) + buffer(b) for perms, a, b in entries)


OPEN = acl((31, "world", "anyone"))


class Client:
    """As much of a ZooKeeper client as this needs; the first release has no shell."""

    def __init__(self, server: Address) -> None:
        self.stream = socket.create_connection(server, timeout=30).makefile("rwb")
        self.exchange(struct.pack(">iqiq", 0, 0, 30000, 0) + buffer(bytes(16)) + b"\0")

    def exchange(self, packet: bytes) -> None:
        self.stream.write(buffer(packet))
        self.stream.flush()
        self.reply = io.BytesIO(self.stream.read(int.from_bytes(self.stream.read(4), "big")))

    def call(self, opcode: int, body: bytes = b"") -> None:
        self.exchange(integer(1) + integer(opcode) + body)
        if error := struct.unpack(">iqi", self.reply.read(16))[2]:
            raise SystemExit(f"the release answered request {opcode} with error {error}")

    def integer(self) -> int:
        return int.from_bytes(self.reply.read(4), "big", signed=True)

    def buffer(self) -> bytes | None:
        length = self.integer()
        return None if length < 0 else self.reply.read(length)

    def text(self) -> str:
        return (self.buffer() or b"").decode()

    def create(self, path: str, data: bytes | None = b"", flags: int = 0) -> None:
        self.call(CONTAINER if flags == 4 else CREATE, buffer(path) + buffer(data) + OPEN + integer(flags))

    def znodes(self, path: str = "/") -> Iterator[str]:
        self.call(GET_ACL, buffer(path))
        entries = ",".join(f"{self.integer()}:{self.text()}:{self.text()}" for _ in range(self.integer()))
        self.call(GET_DATA, buffer(path) + b"\0")
        data = self.buffer()
        stat = " ".join(map(str, struct.unpack(">qqqqiiiqiiq", self.reply.read(68))))
        yield "\t".join([path, "null" if data is None else data.hex(), entries, stat])
        self.call(GET_CHILDREN, buffer(path) + b"\0")
        for name in sorted(self.text() for _ in range(self.integer())):
            # A server writes its own member list there when it starts.
            if (child := f"{path.rstrip('/')}/{name}") != "/zookeeper/config":
                yield from self.znodes(child)


def write_znodes(server: Address, parent: str, has_containers: bool) -> None:
    """Every kind of txn, and then enough of them for a snapshot."""
    client = Client(server)
    client.create(parent)
    client.create(f"{parent}/null", None)
    client.create(f"{parent}/bytes", bytes(range(256)))
    client.create(f"{parent}/名前 with a space", "é".encode())
    client.create(f"{parent}/sequential-", flags=2)
    client.create(f"{parent}/ephemeral", flags=1)
    if has_containers:
        client.create(f"{parent}/container", flags=4)
        client.create(f"{parent}/container/child")
    client.create(f"{parent}/deleted")
    client.call(DELETE, buffer(f"{parent}/deleted") + integer(-1))
    guarded = acl((17, "world", "anyone"), (31, "ip", "10.0.0.0/8"), (31, "digest", "user:tpUq/4Pn5A64fVZyQ0gOJ8ZWqkY="))
    client.call(SET_ACL, buffer(f"{parent}/bytes") + guarded + integer(-1))
    create = struct.pack(">i?i", CREATE, False, -1) + buffer(f"{parent}/multi") + buffer("1") + OPEN + integer(0)
    change = struct.pack(">i?i", SET_DATA, False, -1) + buffer(f"{parent}/multi") + buffer("2") + integer(0)
    client.call(MULTI, create + change + struct.pack(">i?i", -1, True, -1))
    for number in range(120 if parent == "/in-snapshot" else 1):
        client.call(SET_DATA, buffer(parent) + buffer(str(number)) + integer(-1))
    client.call(CLOSE)


def list_znodes(server: Address) -> str:
    """The text of `znodes.txt`, once the server has every write."""
    client = Client(server)
    client.call(SYNC, buffer("/"))
    text = HEADER + "\n".join(client.znodes()) + "\n"
    client.call(CLOSE)
    return text


def anonymous(text: str, project: Project) -> str:
    """Without the directory, user and machine of the recording."""
    text = text.replace(str(project.directory), "{project}")
    text = re.sub(rf"[\w.-]+@{re.escape(socket.gethostname())}", "operator@example", text)
    return re.sub(r'("boot_id": ")[^"]*', r"\g<1>00000000-0000-0000-0000-000000000000", text)


def pack(project: Project, archive: Path) -> None:
    """The release's binary is packed as an empty file, and the servers' log messages not at all."""
    with gzip.GzipFile(archive, "wb", mtime=0) as file, tarfile.open(fileobj=file, mode="w") as tar:
        for path in sorted(project.directory.rglob("*")):
            if path.is_socket() or path.parent.name == "logs":
                continue
            entry = tarfile.TarInfo(str(path.relative_to(project.directory)))
            entry.mode, data = path.lstat().st_mode & 0o777, b""
            if path.is_symlink():
                entry.type, entry.linkname = tarfile.SYMTYPE, str(path.readlink())
            elif path.is_dir():
                entry.type = tarfile.DIRTYPE
            elif path.name != "zkctl":
                data = path.read_bytes()
                if b"\0" not in data:
                    data = anonymous(data.decode(), project).encode()
            entry.size = len(data)
            tar.addfile(entry, io.BytesIO(data))


def wait_until_serving(server: Address) -> None:
    deadline = time.monotonic() + 60
    while True:
        try:
            Client(server).call(CLOSE)
            return
        except (OSError, struct.error):
            if time.monotonic() > deadline:
                raise SystemExit(f"the release does not serve on port {server[1]}") from None
            time.sleep(0.1)


def record_truncation(project: Project, server: Address, directory: Path) -> None:
    """Lets zk1 of the stopped ensemble write alone and join again. Keeps the copy that zk1 makes of the txns that it loses."""
    node = project.directory / ".zkctl/local/zk1"
    settings = [
        f"dataDir={node}/data",
        f"dataLogDir={node}/txlog",
        f"clientPortAddress={server[0]}",
        f"clientPort={server[1]}",
        "preAllocSize=64",
        "admin.enableServer=false",
    ]
    project.write("alone.cfg", "\n".join(settings) + "\n")
    with subprocess.Popen([project.binary, "serve", project.directory / "alone.cfg"]) as process:
        try:
            wait_until_serving(server)
            write_znodes(server, "/alone", has_containers=True)
            (directory / "truncated.txt").write_text(list_znodes(server))
        finally:
            process.terminate()
    project.must("start", "zk2", "zk3")
    project.must("start", "zk1")
    copies = project.directory / "copies"
    copies.mkdir()
    shutil.move(node / "data/version-2/zkctl.truncated.1", copies)
    pack(Project(project.binary, copies), directory / "truncated.tar.gz")
    shutil.rmtree(copies)


def record_recovery(project: Project, directory: Path) -> None:
    """Lets zk1 go on without the other nodes, whose directories then return. Keeps the project, if it has a recovery record."""
    inventory, nodes = project.directory / "inventories/local.yaml", project.directory / ".zkctl/local"
    before = inventory.read_text()
    project.must("stop", "--yes")
    with tempfile.TemporaryDirectory() as away:
        for lost in ("zk2", "zk3"):
            shutil.move(nodes / lost, away)
        inventory.write_text(before.partition("  - name: zk2")[0])
        project.must("deploy", "--gone", "2", "--gone", "3", "--yes")
        project.must("stop", "--yes")
        for returning in Path(away).iterdir():
            # The deploy has created the directory again, for its lock.
            shutil.rmtree(nodes / returning.name, ignore_errors=True)
            shutil.move(returning, nodes)
    inventory.write_text(before)
    if any(project.directory.glob(".zkctl/recovery-of-*")):
        pack(project, directory / "recovered.tar.gz")


def record(project: Project, inventory: str, commands: str, directory: Path) -> None:
    """`commands` is the release's `commands.txt`."""
    # The first release had neither container znodes nor backups.
    is_first, server = "\nzkctl backup\n" not in commands, ("127.0.0.1", PORTS + 11)
    project.write("inventories/local.yaml", inventory)
    project.must("deploy", "inventories/local.yaml", "--yes")
    write_znodes(server, "/in-snapshot", not is_first)
    # A change of members leaves member-list files, and an inventory that the release has edited.
    project.must("add-observer", "zk1", "--yes")
    project.must("promote", "zk1", "--yes")
    write_znodes(server, "/in-log", not is_first)
    (directory / "znodes.txt").write_text(list_znodes(server))
    if not is_first:
        project.must("backup", "--to", "backups")
        shutil.move(project.fill("{backup}"), directory / "backup.tar.gz")
    # The release that added this flag also began to copy truncated txns.
    has_history = "\nzkctl backup | --history" in commands
    if has_history:
        project.must("backup", "--history", "--to", "backups")
        shutil.move(project.fill("{backup}"), directory / "history.tar.gz")
    if "\nzkctl data export\n" in commands:
        # Only the export of a file has the modes of znodes.
        shutil.copy(directory / "backup.tar.gz", project.directory)
        project.must("data", "export", "backup.tar.gz", "--to", "export.zk")
        (project.directory / "backup.tar.gz").unlink()
        shutil.move(project.directory / "export.zk", directory / "export.zk")
    project.must("stop", "--yes")
    pack(project, directory / "project.tar.gz")
    if has_history:
        record_truncation(project, server, directory)
        record_recovery(project, directory)

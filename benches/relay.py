"""Three servers whose quorum links pass through a relay, which delays them or limits their rate."""

# mypy: allow-untyped-calls

import multiprocessing
import queue
import socket
import threading
import time
from contextlib import suppress
from pathlib import Path

from versus import Ensemble, Server, dies_with_us, free_ports

# A link with a limited rate holds at most this many reads of this many bytes.
READS_MAX, READ_BYTES = 64, 256 << 10
# A follower may dial before its leader listens.
DIAL_SECONDS = 1


class Link:
    """The properties of the connections that one server opens. They may change while the relay runs."""

    def __init__(self) -> None:
        self.round_trip_ms = multiprocessing.Value("d", 0)
        # In each direction; 0 for no limit.
        self.bytes_per_second = multiprocessing.Value("d", 0)

    def carry(self, source: socket.socket, target: socket.socket) -> None:
        """Passes on what `source` sends, until it ends."""
        under_way: queue.Queue[tuple[float, bytes]] = queue.Queue(READS_MAX)
        threading.Thread(target=self.deliver, args=(under_way, target), daemon=True).start()
        with suppress(OSError):
            while data := source.recv(READ_BYTES):
                under_way.put((time.monotonic() + self.round_trip_ms.value / 2000, data))
        under_way.put((0, b""))

    def deliver(self, under_way: queue.Queue[tuple[float, bytes]], target: socket.socket) -> None:
        sent_at = 0.0
        while True:
            due, data = under_way.get()
            if not data:
                break
            rate = self.bytes_per_second.value
            sent_at = max(sent_at, due) + (len(data) / rate if rate else 0)
            if (wait := sent_at - time.monotonic()) > 0:
                time.sleep(wait)
            with suppress(OSError):
                target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def connect(self, caller: socket.socket, port: int) -> None:
        deadline = time.monotonic() + DIAL_SECONDS
        while True:
            try:
                callee = socket.create_connection(("127.0.0.1", port))
                break
            except OSError:
                if time.monotonic() > deadline:
                    caller.close()
                    return
                time.sleep(0.01)
        for source, target in ((caller, callee), (callee, caller)):
            source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.carry, args=(source, target), daemon=True).start()

    def relay(self, listener: socket.socket, port: int) -> None:
        dies_with_us()
        while True:
            self.connect(listener.accept()[0], port)


class Relayed(Ensemble):
    """Each server's member list names a relay in place of every other server's quorum port."""

    def __init__(self, name: str, base: Path, command: list[str], apache: bool, pem: None) -> None:
        self.name, self.command, self.apache, self.pem, self.dir = name, command, apache, pem, base / name
        found = free_ports(9)
        ports = {sid: found[3 * sid - 3:3 * sid] for sid in (1, 2, 3)}
        self.links = {sid: Link() for sid in ports}
        self.relays: list[multiprocessing.Process] = []
        self.servers = []
        for sid, own in ports.items():
            members = "".join(f"server.{other}=127.0.0.1:{quorum if other == sid else self.open_relay(sid, quorum)}:{election}\n"
                              for other, (_, quorum, election) in ports.items())
            # Apache's leader gives up a follower whose snapshot takes longer than initLimit, or whose backlog then takes
            # longer than syncLimit.
            limits = "initLimit=150\n" + ("syncLimit=50\n" if apache else "")
            self.servers.append(Server(self, sid, own, members + limits))

    def open_relay(self, sid: int, port: int) -> int:
        """The port through which server `sid` reaches `port`."""
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.relays.append(multiprocessing.Process(target=self.links[sid].relay, args=(listener, port), daemon=True))
            self.relays[-1].start()
            return int(listener.getsockname()[1])

    def set_round_trip(self, ms: float) -> None:
        for link in self.links.values():
            link.round_trip_ms.value = ms

    def kill(self) -> None:
        super().kill()
        for relay in self.relays:
            relay.kill()
            relay.join()

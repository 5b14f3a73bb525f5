"""One session with many requests in flight, as each ClickHouse server has.

The requests are encoded in advance, and the replies are counted by their known lengths. So Python's cost is per read, not per request.
"""

import bisect
import itertools
import time
from dataclasses import dataclass
from struct import pack

from stalls import CLOSE, CREATE, GET, SET, Client, create, sized

SYNC = 9
VALUE = bytes(100)
# A reply's length and header, and a stat.
HEADER_BYTES, STAT_BYTES = 20, 68
# The requests are repeated after about this many. It is far more than are in flight.
CYCLE = 30_000
PATHS = (f"/deep-{number}" for number in itertools.count())


@dataclass(frozen=True)
class Shape:
    in_flight: int
    write_percent: int
    # One read in each group of a write and its reads is preceded by a sync, which counts as a request.
    syncs: bool

    def __str__(self) -> str:
        return f"{self.in_flight}, {self.write_percent} %{', sync' if self.syncs else ''}"

    def pattern(self, path: str) -> list[tuple[int, bytes, int]]:
        """The operation, the body and the length of the reply, for a write and the requests up to the next one."""
        write = (SET, sized(path) + sized(VALUE) + pack(">i", -1), HEADER_BYTES + STAT_BYTES)
        sync = (SYNC, sized(path), HEADER_BYTES + len(sized(path)))
        read = (GET, sized(path) + b"\0", HEADER_BYTES + len(sized(VALUE)) + STAT_BYTES)
        reads = [read] * (100 // self.write_percent - 1)
        return [write, sync, *reads] if self.syncs else [write, *reads]


SHAPES = [Shape(*values) for values in itertools.product((64, 256, 1024), (10, 50), (False, True))]


def requests_per_second(port: int, shape: Shape, seconds: float) -> float:
    client, path = Client(port), next(PATHS)
    client.call(CREATE, create(path, VALUE))
    pattern = shape.pattern(path)
    cycle = pattern * (CYCLE // len(pattern))
    frames = [sized(pack(">ii", xid, op) + body) for xid, (op, body, _) in enumerate(cycle, 2)]
    # Twice, so that a piece may cross the end of the cycle.
    stream, frame_starts = memoryview(b"".join(frames * 2)), [0, *itertools.accumulate(map(len, frames * 2))]
    reply_ends = list(itertools.accumulate(length for _, _, length in cycle))
    buffer = bytearray(1 << 20)
    sent = answered = received = 0
    began = time.monotonic()
    while (is_sending := time.monotonic() < began + seconds) or answered < sent:
        if is_sending:
            first, count = sent % len(cycle), answered + shape.in_flight - sent
            client.socket.sendall(stream[frame_starts[first]:frame_starts[first + count]])
            sent += count
        got = client.socket.recv_into(buffer)
        if not got:
            raise SystemExit("void: the server has closed the deep session's connection")
        received += got
        cycles, rest = divmod(received, reply_ends[-1])
        answered = cycles * len(cycle) + bisect.bisect_right(reply_ends, rest)
    rate = answered / (time.monotonic() - began)
    # An error has a shorter reply, so the loop above would have timed out.
    client.call(CLOSE)
    client.socket.close()
    return rate

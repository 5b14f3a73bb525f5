"""How long requests about millions of znodes or watches make another client wait."""

import multiprocessing
import time
from collections.abc import Callable
from multiprocessing.connection import Connection
from struct import pack

from results import Figures
from stalls import CREATE, EXISTS, MULTI, SET, SET_WATCHES, Client, create, multi, sized

GET_CHILDREN, GET_ALL_CHILDREN_NUMBER = 8, 104
PER_REQUEST = 1000
# Apache needs minutes for some of the requests.
TIMEOUT_SECONDS = 600

Request = tuple[int, bytes]
READ: Request = (EXISTS, sized("/") + b"\0")
WRITE: Request = (SET, sized("/") + sized("") + pack(">i", -1))


def patient_client(port: int) -> Client:
    client = Client(port)
    client.socket.settimeout(TIMEOUT_SECONDS)
    return client


def probe(port: int, request: Request, parent: Connection) -> None:
    """Repeats a request until `parent` says stop, and reports the longest wait in seconds."""
    client, longest = patient_client(port), 0.0
    parent.send(None)
    while not longest or not parent.poll(0.002):
        began = time.monotonic()
        client.call(*request)
        longest = max(longest, time.monotonic() - began)
    parent.send(longest)


def longest_wait_ms(port: int, work: Callable[[], None], request: Request = READ) -> float:
    """The longest time for which another client waits for its requests during `work`."""
    ours, theirs = multiprocessing.Pipe()
    other = multiprocessing.Process(target=probe, args=(port, request, theirs), daemon=True)
    other.start()
    theirs.close()
    ours.recv()
    work()
    ours.send(None)
    longest: float = ours.recv()
    other.join()
    return 1000 * longest


def measure(port: int, count: int) -> Figures:
    """One znode gets `count` children, which are counted and listed. Then as many missing paths are watched."""
    client = patient_client(port)
    batches = [range(first, first + PER_REQUEST) for first in range(0, count, PER_REQUEST)]

    def fill() -> None:
        client.call(CREATE, create("/q"))
        head, _, tail = create("/q/000000000").partition(b"000000000")
        for batch in batches:
            client.call(MULTI, multi(CREATE, [b"%b%09d%b" % (head, number, tail) for number in batch]))

    def watch() -> None:
        head = pack(">i", 12) + b"/w/"
        for batch in batches:
            paths = b"".join(b"%b%09d" % (head, number) for number in batch)
            client.call(SET_WATCHES, pack(">qii", 0, 0, len(batch)) + paths + pack(">i", 0), -8)

    return {
        "create_ms": longest_wait_ms(port, fill),
        "count_ms": longest_wait_ms(port, lambda: client.call(GET_ALL_CHILDREN_NUMBER, sized("/q"))),
        "list_ms": longest_wait_ms(port, lambda: client.call(GET_CHILDREN, sized("/q") + b"\0")),
        "watch_ms": longest_wait_ms(port, watch),
    }

"""Pairs of TUN devices that deliver each other's packets after a delay, for kernels without netem.

Usage: delay_lines.py DELAY_MS NAME:NAME...

It prints "ready" once the devices exist, and exits at the end of its input. The devices go on working when they
are moved to other network namespaces.
"""

import fcntl
import os
import select
import struct
import sys
import time
from collections import deque
from contextlib import suppress

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
PACKET_BYTES_MAX = 65536


def open_device(name: str) -> int:
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
    return device


def main() -> None:
    delay = int(sys.argv[1]) / 1000
    other_end: dict[int, int] = {}
    for pair in sys.argv[2:]:
        one, other = map(open_device, pair.split(":"))
        other_end |= {one: other, other: one}
    print("ready", flush=True)
    # When each packet is due, and where.
    under_way: deque[tuple[float, int, bytes]] = deque()
    while True:
        timeout = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        readable, _, _ = select.select([sys.stdin.fileno(), *other_end], [], [], timeout)
        for source in readable:
            data = os.read(source, PACKET_BYTES_MAX)
            if source in other_end:
                under_way.append((time.monotonic() + delay, other_end[source], data))
            elif not data:
                return
        while under_way and under_way[0][0] <= time.monotonic():
            _, device, packet = under_way.popleft()
            # The device may not be up yet.
            with suppress(OSError):
                os.write(device, packet)


if __name__ == "__main__":
    main()

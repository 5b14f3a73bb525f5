"""kazoo's recipes between two clients: before, while and after the leader dies.

Usage: recipes.py HOST:PORT,...; asks on stdout for the leader's end (`kill`), is answered on stdin, and ends with `ok`.
"""

import sys
import threading
import time

from kazoo.client import KazooClient
from kazoo.exceptions import LockTimeout

PATIENCE = 30


def connect():
    client = KazooClient(hosts=sys.argv[1], timeout=20)
    client.start(timeout=PATIENCE)
    return client


def until(what, holds):
    end = time.monotonic() + PATIENCE
    while not holds():
        assert time.monotonic() < end, f"not within {PATIENCE} s: {what}"
        time.sleep(0.01)


def in_thread(work):
    """Runs it beside this one; the returned function waits for its result."""
    results = []
    thread = threading.Thread(target=lambda: results.append(work()), daemon=True)
    thread.start()

    def result():
        thread.join(PATIENCE)
        assert results, f"{work} did not end"
        return results[0]

    return result


def locks(one, other, top):
    mine, theirs = one.Lock(f"{top}/lock", "one"), other.Lock(f"{top}/lock", "other")
    assert mine.acquire(timeout=PATIENCE)
    try:
        theirs.acquire(timeout=0.05)
        raise AssertionError("a lock is given twice")
    except LockTimeout:
        pass
    waiting = in_thread(lambda: theirs.acquire(timeout=PATIENCE))
    until("both stand in line", lambda: one.Lock(f"{top}/lock").contenders() == ["one", "other"])
    mine.release()
    assert waiting() and theirs.release()

    reader, writer = one.ReadLock(f"{top}/rw"), other.WriteLock(f"{top}/rw")
    with reader:
        assert not writer.acquire(blocking=False)
    with writer:
        assert not reader.acquire(blocking=False)

    first, second = one.Semaphore(f"{top}/semaphore"), other.Semaphore(f"{top}/semaphore")
    assert first.acquire(timeout=PATIENCE) and not second.acquire(blocking=False)
    first.release()
    assert second.acquire(timeout=PATIENCE) and second.release()


def election(one, other, top):
    led = []
    for client, name in [(one, "one"), (other, "other")]:
        in_thread(lambda client=client, name=name: client.Election(f"{top}/election", name).run(led.append, name))()
    assert led == ["one", "other"]


def barriers(one, other, top):
    barrier = one.Barrier(f"{top}/barrier")
    barrier.create()
    other.sync(top)
    assert not other.Barrier(f"{top}/barrier").wait(0.05)
    waiting = in_thread(lambda: other.Barrier(f"{top}/barrier").wait(PATIENCE))
    barrier.remove()
    assert waiting()

    # kazoo's client waits for ever if the other one leaves before it has seen both.
    entered = threading.Barrier(2)

    def through(client):
        double = client.DoubleBarrier(f"{top}/double", 2)
        double.enter()
        entered.wait(PATIENCE)
        double.leave()
        return True

    there = in_thread(lambda: through(other))
    assert through(one) and there()


def queues(one, other, top):
    queue = one.Queue(f"{top}/queue")
    for number in range(20):
        queue.put(b"%d" % number)
    other.sync(top)
    taken = [other.Queue(f"{top}/queue").get() for _ in range(20)]
    one.sync(top)
    assert taken == [b"%d" % number for number in range(20)] and queue.get() is None

    one.LockingQueue(f"{top}/locking").put_all([b"a", b"b"])
    locking = other.LockingQueue(f"{top}/locking")
    for item in [b"a", b"b"]:
        assert locking.get(PATIENCE) == item and locking.consume()


def party_and_counter(one, other, top):
    parties = one.Party(f"{top}/party", "one"), other.Party(f"{top}/party", "other")
    for party in parties:
        party.join()
    until("both are there", lambda: sorted(parties[0]) == ["one", "other"])
    parties[1].leave()
    until("one is left", lambda: list(parties[0]) == ["one"])
    parties[0].leave()

    def add(client):
        counter = client.Counter(f"{top}/counter")
        for _ in range(50):
            counter += 1
        return True

    there = in_thread(lambda: add(other))
    assert add(one) and there()
    one.sync(top)
    assert one.Counter(f"{top}/counter").value == 100


def watchers(one, other, top):
    data, children = [], []
    one.ensure_path(f"{top}/watched")
    one.DataWatch(f"{top}/watched", lambda value, stat: data.append(value))
    one.ChildrenWatch(f"{top}/watched", lambda names: children.append(sorted(names)))
    other.set(f"{top}/watched", b"new")
    other.create(f"{top}/watched/a")
    until("the watchers are called", lambda: data == [b"", b"new"] and children == [[], ["a"]])


def all_recipes(one, other, top):
    for recipe in [locks, election, barriers, queues, party_and_counter, watchers]:
        recipe(one, other, top)


def main():
    one, other = connect(), connect()
    all_recipes(one, other, "/before")
    lock = one.Lock("/held", "one")
    assert lock.acquire(timeout=PATIENCE)
    print("kill", flush=True)
    sys.stdin.readline()
    other.retry(other.ensure_path, "/later")
    until("the lock is still held", lambda: other.retry(other.Lock("/held").contenders) == ["one"])
    one.retry(lock.release)
    all_recipes(one, other, "/after")
    for client in one, other:
        client.stop()
        client.close()
    print("ok")


main()

#!/usr/bin/env python3
"""Three zkctl servers and three Apache ZooKeeper servers under the same loads, interleaved, in one run.

    benches/versus.py [--binary target/dist/zkctl] [--rounds 5] [--only loads,failover]

Apache's jars come from ZK_CLASSPATH (a Java class path, such as '/opt/zookeeper/lib/*'), java from
JAVA or the PATH; without ZK_CLASSPATH zkctl is measured alone. With `--other PROGRAM` another build of zkctl
stands in Apache's place: what a change costs. Each figure is the median of its rounds,
each ratio the median of the ratios of neighbouring runs. A run with errors is void: it ends the program.
With `--tls` the servers connect with each other by TLS, and so do the loads with them.
"""

import argparse
import ctypes
import itertools
import json
import mmap
import os
import random
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PATIENCE = 120
# With less free space, old logs and snapshots are deleted between two runs.
DISK_FREE = 16 << 30
SHAPES = "1x1,1x16,64x1,64x16"
SECTIONS = ("idle", "loads", "generator", "alone", "rates", "sessions", "changes", "beside", "failover", "frozen",
            "lag", "restart", "million", "steady")
# What else happens while one client reads: flags of `bench`, and whether it comes by TLS.
NEIGHBOURS = {
    "changes that 5,000 watch": ("-m watch -c 5000", False),
    "handshakes of TLS": ("-m connect -c 32", True),
    "answers of 1 MB": ("-m get -c 8 -k 20 -s 1000000", False),
}
# The same for both, but for what each must be told.
CONFIG = """tickTime=2000
initLimit=10
syncLimit=5
maxClientCnxns=0
4lw.commands.whitelist=*
dataDir={data}
clientPort={client}
"""

# A certificate that every server shows, and trusts.
TLS = """sslQuorum=true
ssl.quorum.hostnameVerification=false
secureClientPort={secure}
ssl.clientAuth=none
ssl.keyStore.location={pem}
ssl.trustStore.location={pem}
ssl.quorum.keyStore.location={pem}
ssl.quorum.trustStore.location={pem}
"""


def certificate(base):
    """A file with a key and its certificate for 127.0.0.1."""
    key, cert, both = base / "key", base / "cert", base / "both.pem"
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "10",
         "-subj", "/CN=127.0.0.1", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", cert],
        check=True, stderr=subprocess.DEVNULL)
    both.write_text(key.read_text() + cert.read_text())
    return both


def dies_with_us():
    """A server must not outlive this program, however it ends (PR_SET_PDEATHSIG)."""
    ctypes.CDLL(None).prctl(1, signal.SIGKILL)


def free_ports(count):
    """Ports nobody has, below the range that outgoing connections take theirs from."""
    found = set()
    while len(found) < count:
        port = random.randrange(12000, 32000)
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
                found.add(port)
            except OSError:
                pass
    return list(found)


def word(port, text):
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=5) as link:
            link.sendall(text.encode())
            answer = b""
            while piece := link.recv(65536):
                answer += piece
            return answer.decode()
    except OSError:
        return ""


def sync_ms(directory, blocks=1000):
    """The median time to write one block of a preallocated file and to sync it, as the log does."""
    path, block, times = directory / "sync", mmap.mmap(-1, 4096), []
    path.write_bytes(bytes(4096 * blocks))
    file = os.open(path, os.O_WRONLY | os.O_DIRECT)
    os.fsync(file)
    for at in range(blocks):
        began = time.perf_counter()
        os.pwrite(file, block, 4096 * at)
        os.fdatasync(file)
        times.append(time.perf_counter() - began)
    os.close(file)
    path.unlink()
    return 1000 * statistics.median(times)


class Server:
    def __init__(self, ensemble, sid, ports, members):
        self.ensemble, self.sid, self.port = ensemble, sid, ports[0]
        # Where loads connect.
        self.load_port = ports[3] if ensemble.pem else self.port
        self.dir = ensemble.dir / str(sid)
        data = self.dir / "data"
        data.mkdir(parents=True)
        (data / "myid").write_text(f"{sid}\n")
        text = CONFIG.format(data=data, client=self.port) + members
        if ensemble.pem:
            text += TLS.format(secure=self.load_port, pem=ensemble.pem)
        if ensemble.apache:
            text += "admin.enableServer=false\n"
            if ensemble.pem:
                text += "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n"
        (self.dir / "zoo.cfg").write_text(text)
        self.process = None

    def start(self):
        config = str(self.dir / "zoo.cfg")
        with open(self.dir / "log", "ab") as log:
            self.process = subprocess.Popen(
                self.ensemble.command + [config], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                cwd=self.dir, preexec_fn=dies_with_us)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def mode(self):
        for line in word(self.port, "srvr").splitlines():
            if line.startswith("Mode: "):
                return line[6:]
        if self.process and self.process.poll() is not None:
            raise SystemExit(f"{self.dir}: the server ended:\n{(self.dir / 'log').read_text()[-2000:]}")
        return None

    def resident_mib(self, kind="VmRSS"):
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split(f"{kind}:")[1].split()[0]) / 1024


class Ensemble:
    def __init__(self, name, base, command, apache, pem):
        self.name, self.command, self.apache, self.pem = name, command, apache, pem
        self.dir = base / name
        found = free_ports(12)
        ports = [found[at:at + 4] for at in (0, 4, 8)]
        members = "".join(
            f"server.{sid}=127.0.0.1:{quorum}:{election}\n" for sid, (_, quorum, election, _) in enumerate(ports, 1))
        self.servers = [Server(self, sid, p, members) for sid, p in enumerate(ports, 1)]

    def start(self):
        began = time.monotonic()
        for server in self.servers:
            server.start()
        self.wait()
        return time.monotonic() - began

    def wait(self):
        """Until all serve, one of them as leader."""
        deadline = time.monotonic() + PATIENCE
        while True:
            modes = [s.mode() for s in self.servers]
            if all(modes) and modes.count("leader") == 1:
                return
            if time.monotonic() > deadline:
                raise SystemExit(f"{self.name}: {modes} after {PATIENCE} s")
            time.sleep(0.005)

    def kill(self):
        for server in self.servers:
            server.kill()

    def purge(self, binary):
        """Minutes of writes would fill the disk: Apache's servers purge once an hour at most."""
        if shutil.disk_usage(self.dir).free < DISK_FREE:
            for server in self.servers:
                subprocess.run([binary, "purge", "-c", server.dir / "zoo.cfg", "-n", "3"], check=True,
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def leader(self):
        return next(s for s in self.servers if s.mode() == "leader")

    def hosts(self):
        return ",".join(f"127.0.0.1:{s.load_port}" for s in self.servers)

    def hosts_without(self, server):
        """Of the others, and without TLS."""
        return ",".join(f"127.0.0.1:{s.port}" for s in self.servers if s is not server)

    def bench(self, binary, *flags, pids=True, errors_allowed=False, hosts=None):
        command = self.bench_command(binary, *flags, hosts=hosts)
        if pids:
            command += ["--server-pids", ",".join(str(s.process.pid) for s in self.servers)]
        done = subprocess.run(command, stdout=subprocess.PIPE, check=True)
        report = json.loads(done.stdout)
        if report["errors"] and not errors_allowed:
            raise SystemExit(f"void: {self.name} {flags}: {report['errors']}")
        return report

    def bench_command(self, binary, *flags, hosts=None):
        trust = ["--ca", str(self.pem)] if self.pem and not hosts else []
        return [binary, "bench", "-o", "json", *trust, *map(str, flags), hosts or self.hosts()]


class Versus:
    def __init__(self, options, base):
        self.options = options
        self.binary = str(Path(options.binary).resolve())
        pem = certificate(base) if options.tls else None
        self.ensembles = [Ensemble("zkctl", base, [self.binary, "serve"], False, pem)]
        jars = os.environ.get("ZK_CLASSPATH")
        if options.other:
            other = str(Path(options.other).resolve())
            self.ensembles.append(Ensemble("other", base, [other, "serve"], False, pem))
        elif jars:
            java = [os.environ.get("JAVA", "java"), "-Xmx1g", "-Xms256m", "-cp", jars,
                    "-Dzookeeper.4lw.commands.whitelist=*"]
            main = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
            self.ensembles.append(Ensemble("apache", base, java + [main], True, pem))
        # What zkctl is measured beside, if anything.
        self.rival = next((e.name for e in self.ensembles[1:]), None)
        self.results = []

    def both(self, turn):
        """The ensembles, in an order that changes with each round."""
        return self.ensembles if turn % 2 == 0 else self.ensembles[::-1]

    def rounds(self, count, measure):
        """`measure` gives a dictionary of figures; per ensemble a list of them."""
        found = {e.name: [] for e in self.ensembles}
        for turn in range(count):
            for ensemble in self.both(turn):
                found[ensemble.name].append(measure(ensemble))
                ensemble.purge(self.binary)
        return found

    def show(self, what, unit, found, key, higher_is_better, digits=2):
        """One line; `higher_is_better` is None where a comparison says nothing."""
        ours = [f[key] for f in found["zkctl"]]
        row = {"what": what, "unit": unit, "zkctl": statistics.median(ours), "rounds": {"zkctl": ours}}
        line = f"{what:<34}{unit:<9}{row['zkctl']:>12,.{digits}f}"
        rival = self.rival
        if rival:
            theirs = [f[key] for f in found[rival]]
            pairs = zip(ours, theirs) if higher_is_better else zip(theirs, ours)
            ratios = [a / b for a, b in pairs if b and higher_is_better is not None]
            row[rival] = statistics.median(theirs)
            row["rounds"][rival] = theirs
            row["better"] = statistics.median(ratios) if ratios else None
            line += f"{row[rival]:>12,.{digits}f}"
            line += f"{row['better']:>9.2f}x" if ratios else f"{'-':>10}"
        self.results.append(row)
        print(line, flush=True)

    def header(self, title):
        print(f"\n{title}\n{'':<43}{'zkctl':>12}{self.rival or '':>12}{'better':>10}", flush=True)

    def idle(self):
        self.header("idle servers, nothing stored")
        for title, kind in (("resident, the largest of three", "VmRSS"), ("without pages of programs", "RssAnon")):
            found = self.rounds(1, lambda e: {"v": max(s.resident_mib(kind) for s in e.servers)})
            self.show(title, "MiB", found, "v", False, 1)

    def warm(self):
        """Compilers need their time, and both shall begin with segments on disk."""
        for ensemble in self.ensembles:
            for mix in ("mixed", "create"):
                ensemble.bench(self.binary, "-m", mix, "-c", 32, "-p", 8, "-t", self.options.warm)

    def loads(self):
        seconds = self.options.time
        shapes = [shape.split("x") for shape in self.options.shapes.split(",")]
        for mix, (conns, depth) in itertools.product(self.options.loads.split(","), shapes):
            self.header(f"{mix}, 1 KB, {conns} connections x {depth} in flight")
            flags = ("-m", mix, "-c", conns, "-p", depth, "-t", seconds, "--warm-up", 1)
            found = self.rounds(self.options.rounds, lambda e: self.figures(e.bench(self.binary, *flags)))
            self.show("throughput", "ops/s", found, "rate", True, 0)
            self.show("latency p50", "ms", found, "p50", False, 3)
            self.show("latency p99", "ms", found, "p99", False, 3)
            self.show("CPU of three servers, per 100k", "s", found, "cpu", False, 3)
            self.show("CPU of the generator, per 100k", "s", found, "own", None, 3)

    def generator(self) -> None:
        """With `--other`, the `bench` of each build loads the same servers."""
        if not self.options.other:
            return
        shapes = [shape.split("x") for shape in self.options.shapes.split(",")]
        for mix, (conns, depth) in itertools.product(self.options.loads.split(","), shapes):
            self.header(f"{mix}, 1 KB, {conns} connections x {depth} in flight, from each build's own generator")
            flags = ("-m", mix, "-c", conns, "-p", depth, "-t", self.options.time, "--warm-up", 1)
            found = self.rounds(self.options.rounds, lambda e: self.figures(self.ensembles[0].bench(e.command[0], *flags)))
            self.show("throughput", "ops/s", found, "rate", True, 0)
            self.show("CPU of the generator, per 100k", "s", found, "own", False, 3)

    @staticmethod
    def figures(report):
        latency = report["latency"]
        return {"rate": report["per_second"], "p50": latency["p50"], "p99": latency["p99"],
                "cpu": report["servers_per_100k"], "own": report["generator_per_100k"]}

    def null_ms(self, *flags):
        """The median latency of a server that does nothing else."""
        command = [self.binary, "bench", "-o", "json", "--null", *map(str, flags)]
        return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)["latency"]["p50"]

    def alone(self):
        """One write at a time needs a round trip to the leader, one to a follower, and one sync."""
        self.header("a set alone, at the leader")
        flags = ("-m", "set", "-c", 1, "-p", 1, "-t", self.options.time, "--warm-up", 0.2)

        def measure(ensemble):
            trip, sync = self.null_ms(*flags), sync_ms(ensemble.dir)
            took = ensemble.bench(self.binary, *flags, hosts=f"127.0.0.1:{ensemble.leader().port}")["latency"]["p50"]
            return {"trip": trip, "sync": sync, "p50": took, "ratio": took / (2 * trip + sync)}
        found = self.rounds(self.options.rounds, measure)
        self.show("a round trip", "ms", found, "trip", None, 3)
        self.show("a sync", "ms", found, "sync", None, 3)
        self.show("latency p50", "ms", found, "p50", False, 3)
        self.show("to two round trips and a sync", "times", found, "ratio", False)

    def rates(self):
        """Fixed rates that both can serve: latency counts from when a request is due."""
        for mix, rate in (("set", 2000), ("mixed", 10_000)):
            self.header(f"{mix}, 1 KB, {rate:,} a second by 32 clients")
            flags = ("-m", mix, "-c", 32, "-p", 64, "-r", rate, "-t", self.options.time)
            found = self.rounds(self.options.rounds, lambda e: self.figures(e.bench(self.binary, *flags)))
            self.show("latency p50", "ms", found, "p50", False, 3)
            self.show("latency p99", "ms", found, "p99", False, 3)
            self.show("CPU of three servers, per 100k", "s", found, "cpu", False, 3)

    def steady(self):
        """Writes for minutes, with snapshots and new log files. After `million` the snapshots are large."""
        self.header(f"sets for {self.options.steady_time} s, 1 KB, 64 connections x 16 in flight")
        flags = ("-m", "set", "-c", 64, "-p", 16, "-t", self.options.steady_time)

        def measure(ensemble):
            # Else the system writes the files of a build or of the other ensemble in the middle of the run.
            os.sync()
            load = subprocess.Popen(ensemble.bench_command(self.binary, *flags), stdout=subprocess.PIPE)
            while load.poll() is None:
                time.sleep(1)
                ensemble.purge(self.binary)
            if load.returncode != 0:
                logs = "".join((s.dir / "log").read_text()[-1000:] for s in ensemble.servers)
                raise SystemExit(f"void: {ensemble.name}: the load failed\n{logs}")
            report = json.loads(load.stdout.read())
            slowest, median = report["slowest_second"], report["median_second"]
            return {"slowest": slowest, "median": median, "share": 100 * slowest / median,
                    "pause": report["longest_pause"]}
        found = self.rounds(self.options.steady_rounds, measure)
        self.show("in the median second", "ops", found, "median", True, 0)
        self.show("in the slowest second", "ops", found, "slowest", True, 0)
        self.show("the slowest to the median", "%", found, "share", True, 0)
        self.show("longest time without an answer", "ms", found, "pause", False, 0)

    def sessions(self):
        """Idle sessions, and others that are opened and closed."""
        count = self.options.idle_sessions
        self.header(f"{count:,} idle sessions")

        def idle(ensemble):
            report = ensemble.bench(self.binary, "-m", "idle", "-c", count, "-t", self.options.idle_time)
            opening, servers = report["opening"], report["servers"]
            return {"rate": count / opening["seconds"], "cpu": opening["servers_seconds"] / count * 1e5,
                    "kib": sum(s["grown_kib"] for s in servers) / count,
                    "alive": sum(s["seconds"] for s in servers) / report["seconds"] / count * 1e6}
        found = self.rounds(self.options.rounds, idle)
        self.show("opened at once", "1/s", found, "rate", True, 0)
        self.show("CPU of three servers, per 100k", "s", found, "cpu", False, 1)
        self.show("CPU to keep a session alive", "us/s", found, "alive", False, 2)
        # Later ones get the memory of earlier ones.
        self.show("memory of each of the first ones", "KiB", {n: all_[:1] for n, all_ in found.items()}, "kib", False, 1)
        self.header("sessions opened and closed by 64 clients")
        flags = ("-m", "connect", "-c", 64, "-t", self.options.time)
        found = self.rounds(self.options.rounds, lambda e: self.figures(e.bench(self.binary, *flags)))
        self.show("throughput", "1/s", found, "rate", True, 0)
        self.show("CPU of three servers, per 100k", "s", found, "cpu", False, 1)

    def changes(self):
        """One change that 5,000 sessions watch, until the last of them has heard."""
        self.header("a change that 5,000 sessions watch")
        flags = ("-m", "watch", "-c", 5000, "-t", self.options.time)
        print(f"a server that does nothing else needs {self.null_ms(*flags):.1f} ms", flush=True)
        for title, hosts in (("three servers", None), ("one of them", True)):
            found = self.rounds(self.options.rounds, lambda e: self.figures(
                e.bench(self.binary, *flags, hosts=hosts and f"127.0.0.1:{e.servers[0].port}")))
            self.show(f"{title}: p50", "ms", found, "p50", False, 1)
            self.show(f"{title}: p99", "ms", found, "p99", False, 1)
            self.show(f"{title}: CPU of a change", "ms", {n: [{"v": f["cpu"] / 100} for f in all_]
                                                          for n, all_ in found.items()}, "v", False, 1)

    def beside(self):
        """One client reads 1,000 times a second, and others keep the same server busy."""
        for title, (flags, by_tls) in {"nothing else": (None, False), **NEIGHBOURS}.items():
            if by_tls and not self.ensembles[0].pem:
                continue
            self.header(f"1,000 reads a second beside {title}")
            found = self.rounds(self.options.rounds, lambda e: self.reads_beside(e, flags, by_tls))
            for quantile in ("p50", "p99", "p99.9", "max"):
                self.show(f"latency {quantile}", "ms", found, quantile, False, 3)
            if flags:
                self.show("of the others meanwhile", "ops/s", found, "others", True, 0)

    def reads_beside(self, ensemble, flags, by_tls):
        server, seconds = ensemble.servers[0], self.options.time
        address = f"127.0.0.1:{server.port}"
        load = None
        if flags:
            trust = ["--ca", str(ensemble.pem)] if by_tls else []
            # Elsewhere these clients would have processors of their own.
            command = ["nice", "-n", "19", self.binary, "bench", "-o", "json", *trust, *flags.split(), "--warm-up", "0",
                       "-t", str(seconds + 3), f"127.0.0.1:{server.load_port}" if by_tls else address]
            load = subprocess.Popen(command, stdout=subprocess.PIPE)
            time.sleep(1.5)
        reads = ("-m", "get", "-c", 1, "-p", 1000, "-r", 1000, "-t", seconds, "--warm-up", 0.2)
        report = ensemble.bench(self.binary, *reads, hosts=address)
        others = json.loads(load.communicate()[0])["per_second"] if load else 0
        return {**report["latency"], "others": others}

    def gap(self, ensemble):
        """kill -9 of the leader under one synchronous writer: its longest wait, in milliseconds."""
        ensemble.wait()
        leader = ensemble.leader()
        flags = ("-m", "set", "-c", 1, "-p", 1, "-t", self.options.gap_time, "--warm-up", 0)
        load = subprocess.Popen(ensemble.bench_command(self.binary, *flags), stdout=subprocess.PIPE)
        time.sleep(1 + random.random() / 2)
        leader.kill()
        answer, _ = load.communicate()
        if load.returncode != 0:
            raise SystemExit(f"void: {ensemble.name}: the load failed")
        report = json.loads(answer)
        if set(report["errors"]) - {"CONNECTIONLOSS"}:
            raise SystemExit(f"void: {ensemble.name}: {report['errors']}")
        leader.start()
        ensemble.wait()
        return {"v": report["longest_pause"]}

    def failover(self, title="leader killed with -9, nothing stored"):
        self.header(title)
        found = self.rounds(self.options.kills, self.gap)
        self.show(f"to the next write, of {self.options.kills}", "ms", found, "v", False, 0)
        worst = {name: [{"v": max(f["v"] for f in all_)}] for name, all_ in found.items()}
        self.show("the worst of them", "ms", worst, "v", False, 0)

    def frozen(self):
        """The leader stands still, and its connections stay open."""
        self.header("leader stopped with SIGSTOP")

        def measure(ensemble):
            ensemble.wait()
            leader = ensemble.leader()
            others = ensemble.hosts_without(leader)
            flags = ("-m", "set", "-c", 1, "-p", 1, "-t", 16, "--warm-up", 0)
            load = subprocess.Popen(ensemble.bench_command(self.binary, *flags, hosts=others), stdout=subprocess.PIPE)
            time.sleep(1)
            leader.process.send_signal(signal.SIGSTOP)
            report = json.loads(load.communicate()[0])
            leader.process.send_signal(signal.SIGCONT)
            ensemble.wait()
            return {"v": report["longest_pause"]}
        self.show("to the next write", "ms", self.rounds(1, measure), "v", False, 0)

    def lag(self):
        """A follower misses 100,000 writes."""
        self.header("a follower that missed 100,000 sets of 1 KB")

        def zxid(server):
            lines = word(server.port, "srvr").splitlines()
            return next((line for line in lines if line.startswith("Zxid:")), None)

        def measure(ensemble):
            ensemble.wait()
            leader = ensemble.leader()
            away = next(s for s in ensemble.servers if s is not leader)
            away.kill()
            ensemble.bench(self.binary, "-m", "set", "-c", 64, "-p", 16, "-n", 100_000, "--warm-up", 0, pids=False,
                           hosts=ensemble.hosts_without(away))
            began = time.monotonic()
            away.start()
            while not away.mode() or zxid(away) != zxid(leader):
                if time.monotonic() > began + PATIENCE:
                    raise SystemExit(f"void: {ensemble.name}: the follower has {zxid(away)}, the leader {zxid(leader)}")
                time.sleep(0.005)
            return {"v": 1000 * (time.monotonic() - began)}
        self.show("until it has them", "ms", self.rounds(self.options.rounds, measure), "v", False, 0)

    @staticmethod
    def again(ensemble):
        ensemble.kill()
        return {"v": ensemble.start() * 1000}

    def restart(self, title="all three killed with -9 and started, nothing stored"):
        self.header(title)
        self.show("until all serve", "ms", self.rounds(self.options.rounds, self.again), "v", False, 0)

    def million(self):
        count = self.options.znodes
        self.header(f"{count:,} znodes of 100 bytes")
        flags = ("-m", "create", "-s", 100, "-c", 64, "-p", 16, "-n", count, "--warm-up", 0, "--keep")
        found = self.rounds(1, lambda e: self.figures(e.bench(self.binary, *flags)))
        self.show("made by creates", "znodes/s", found, "rate", True, 0)
        self.show("resident, the largest of three", "MiB",
                  self.rounds(1, lambda e: {"v": max(s.resident_mib() for s in e.servers)}), "v", False, 0)
        self.failover(f"leader killed with -9, {count:,} znodes")
        self.restart(f"all three killed with -9 and started, {count:,} znodes")

    def run(self):
        if not self.rival:
            print("zkctl is measured alone: neither ZK_CLASSPATH nor --other names another server", flush=True)
        os.sync()
        for ensemble in self.ensembles:
            print(f"{ensemble.name}: three servers serve after {ensemble.start() * 1000:.0f} ms", flush=True)
            version = word(ensemble.servers[0].port, "srvr").splitlines()[0]
            print(f"{ensemble.name}: {version}", flush=True)
        wanted = self.options.only.split(",")
        for section in SECTIONS:
            if section in wanted:
                if section == "loads":
                    self.warm()
                getattr(self, section)()
        if self.options.json:
            Path(self.options.json).write_text(json.dumps(self.results, indent=1) + "\n")


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", default=ROOT / "target/dist/zkctl")
    parser.add_argument("--other", metavar="PROGRAM", help="another build of zkctl, instead of Apache ZooKeeper")
    parser.add_argument("--loads", default="set,get,create,mixed", help="what to ask for in the loads")
    parser.add_argument("--shapes", default=SHAPES, help="connections x requests in flight of the loads")
    parser.add_argument("--rounds", type=int, default=5, help="runs of each load on each ensemble")
    parser.add_argument("--time", type=float, default=5, help="seconds that a run measures")
    parser.add_argument("--warm", type=float, default=15, help="seconds of load before measuring, twice")
    parser.add_argument("--kills", type=int, default=20, help="leaders killed on each ensemble")
    parser.add_argument("--gap-time", type=float, default=5, help="seconds of load around each kill")
    parser.add_argument("--znodes", type=int, default=1_000_000)
    parser.add_argument("--idle-sessions", type=int, default=10_000)
    parser.add_argument("--steady-time", type=int, default=600, help="seconds of writes without a pause")
    parser.add_argument("--steady-rounds", type=int, default=1, help="runs of that length")
    parser.add_argument("--idle-time", type=float, default=20, help="seconds in which idle sessions are measured")
    parser.add_argument("--only", default=",".join(SECTIONS), help="of: " + ", ".join(SECTIONS))
    parser.add_argument("--tls", action="store_true", help="encrypt all connections")
    parser.add_argument("--json", help="write all figures there too")
    return parser.parse_args()


def main():
    options = arguments()
    unknown = set(options.only.split(",")) - set(SECTIONS)
    if unknown:
        raise SystemExit(f"no such section: {', '.join(sorted(unknown))}; there are {', '.join(SECTIONS)}")
    if "generator" in options.only and options.only != ",".join(SECTIONS) and not options.other:
        raise SystemExit("the section generator compares two builds of zkctl; name the second with --other")
    if "sessions" in options.only and options.idle_time < 9:
        raise SystemExit("idle sessions ping every 8 s: --idle-time must be 9 or more")
    base = ROOT / "target/versus" / str(os.getpid())
    base.mkdir(parents=True)
    versus = Versus(options, base)
    try:
        versus.run()
    finally:
        for ensemble in versus.ensembles:
            ensemble.kill()
        shutil.rmtree(base, ignore_errors=True)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    main()

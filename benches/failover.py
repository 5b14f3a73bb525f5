"""What Java, Go and kazoo clients notice when the leader is killed or frozen. The clients are the probes of the tests."""

# mypy: allow-untyped-calls

import itertools
import os
import shutil
import signal
import subprocess
import sys
import time
from contextlib import ExitStack

from results import CLIENTS, PLACES, Figures
from versus import PATIENCE, ROOT, Ensemble, dies_with_us, word

SOURCES = ROOT / "tests/processes/clients"
# kazoo's default. The Java and Go clients have none.
SESSION_MS = 10_000
KAZOO = "kazoo==2.11.0"
PATHS = (f"/probe-{number}" for number in itertools.count())


def maven_jars(profile: str) -> str:
    """The class path of a profile of tests/originals/pom.xml, fetched unless the tests have done that."""
    pom, jars = ROOT / "tests/originals/pom.xml", ROOT / "target/originals" / profile
    if not (jars / "pom.xml").is_file() or (jars / "pom.xml").read_bytes() != pom.read_bytes():
        if not shutil.which("mvn"):
            raise SystemExit(f"{profile} is fetched with Maven; install maven")
        shutil.rmtree(jars, ignore_errors=True)
        subprocess.run(["mvn", "-q", "-B", "-f", pom, "-P", profile, "dependency:copy-dependencies", "-DincludeScope=runtime",
                        f"-DoutputDirectory={jars}"], check=True)
        shutil.copy(pom, jars)
    return f"{jars}/*"


def build_probes() -> dict[str, list[str]]:
    """The command of each client."""
    if not shutil.which("go"):
        raise SystemExit("the Go client needs Go; install golang-go")
    out, python = ROOT / "target/bench-probes", ROOT / "target/test-venv/bin/python"
    out.mkdir(parents=True, exist_ok=True)
    subprocess.run(["go", "build", "-o", out / "go", "./probe"], cwd=SOURCES / "go", check=True)
    if not python.exists():
        python = out / "venv/bin/python"
        subprocess.run([sys.executable, "-m", "venv", out / "venv"], check=True)
        subprocess.run([python, "-m", "pip", "install", "-q", KAZOO], check=True)
    java = [os.environ.get("JAVA", "java"), "-Xmx128m", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off"]
    return {"Java": [*java, "-cp", maven_jars("curator-5.9"), str(SOURCES / "FailoverProbe.java")], "Go": [str(out / "go")],
            "kazoo": [str(python), str(SOURCES / "failover_probe.py")]}


class Probe:
    """A client that knows all servers and writes every 5 ms."""

    def __init__(self, command: list[str], ensemble: Ensemble) -> None:
        self.process = subprocess.Popen([*command, ensemble.hosts(), next(PATHS), str(SESSION_MS), "write"], text=True, bufsize=1,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, preexec_fn=dies_with_us)  # noqa: PLW1509 - no threads
        session = self.line()
        self.place = "leader" if f"sid=0x{session}" in word(ensemble.leader().port, "cons") else "follower"

    def line(self) -> str:
        assert self.process.stdout
        if not (line := str(self.process.stdout.readline()).strip()):
            raise SystemExit(f"void: {self.process.args!r} has exited")
        return line

    def noticed(self) -> Figures:
        """What it has noticed since the last call, up to a write that it begins after this one."""
        reports: list[list[int]] = []
        deadline = time.monotonic() + PATIENCE
        while sum(report[0] for report in reports[1:]) < 2:
            if time.monotonic() > deadline:
                raise SystemExit(f"void: {self.process.args!r} is not answered")
            print(file=self.process.stdin)
            reports.append([int(number) for number in self.line().split()])
            time.sleep(0.02)
        _, pauses, disconnects, errors = zip(*reports, strict=True)
        return {"ms": max(pauses), "disconnects": sum(disconnects), "errors": sum(errors)}

    def kill(self) -> None:
        self.process.kill()
        self.process.communicate()


def measure(commands: dict[str, list[str]], freezes: bool, ensemble: Ensemble) -> Figures:
    """One failover, with each client at a follower and at the leader."""
    ensemble.wait()
    leader = ensemble.leader()
    probes: dict[str, Probe] = {}
    with ExitStack() as stack:
        for client in CLIENTS:
            # Clients choose their server at random.
            while not all(f"{client}_{place}" in probes for place in PLACES):
                probe = Probe(commands[client], ensemble)
                if probes.setdefault(f"{client}_{probe.place}", probe) is probe:
                    stack.callback(probe.kill)
                else:
                    probe.kill()
        # Until the last client has warmed up.
        time.sleep(2)
        for probe in probes.values():
            probe.noticed()
        if freezes:
            leader.process.send_signal(signal.SIGSTOP)
            stack.callback(leader.process.send_signal, signal.SIGCONT)
        else:
            leader.kill()
            stack.callback(leader.start)
        return {f"{name}_{key}": value for name, probe in probes.items() for key, value in probe.noticed().items()}

"""Runs scenario.txt with a release, and notes what each step shows. tests/releases/session.rs observes alike."""

import http.client
import json
import re
import socket
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from subprocess import DEVNULL, PIPE, Popen

from .project import PORTS, Project, temporary

HEADER = """\
# `file NAME` with its lines; then each step of ../scenario.txt that this release knew, with what it showed.
# Written by tests/releases/record.py.
"""
NODES = (1, 2, 3)
# Keys of JSON objects that are data: ids, addresses and paths.
DATA = re.compile(r"[0-9\[]|.*/")
RUNS = 3


def shape(value: object, path: str = "") -> Iterator[str]:
    """Each key, and its type unless it is null."""
    if path:
        yield path
    if isinstance(value, dict):
        yield f"{path or '.'}: object"
        for key, inner in value.items():
            yield from shape(inner, f"{path}.{'*' if DATA.match(key) else key}")
    elif isinstance(value, list):
        yield f"{path or '.'}: array"
        for inner in value:
            yield from shape(inner, path + "[]")
    elif value is not None:
        kind = "boolean" if isinstance(value, bool) else "string" if isinstance(value, str) else "number"
        yield f"{path or '.'}: {kind}"


def shapes(text: str) -> set[str]:
    """Of the JSON objects and arrays at the start of a text."""
    facts: set[str] = set()
    while (text := text.lstrip()).startswith(("{", "[")):
        value, end = json.JSONDecoder().raw_decode(text)
        facts.update(shape(value))
        text = text[end:]
    return facts


def request(port: int, path: str, body: str = "", cookie: str = "") -> tuple[http.client.HTTPResponse, str]:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    headers = {"Content-Type": "application/json", "Cookie": cookie}
    connection.request("POST" if body else "GET", path, body or None, headers)
    response = connection.getresponse()
    return response, response.read().decode()


def route(port: int, path: str, body: str = "", cookie: str = "") -> set[str]:
    response, text = request(port, path, body, cookie)
    return {f"status {response.status}", f"type {response.getheader('Content-Type', '').split(';')[0]}"} | shapes(text)


def word(node: int, name: str) -> set[str]:
    with socket.create_connection(("127.0.0.1", PORTS + node * 10 + 1), timeout=30) as connection:
        connection.sendall(name.encode())
        return {re.split(r"[\t=:]", line)[0].strip() for line in connection.makefile()} - {""}


def metrics(node: int) -> Iterator[str]:
    for line in request(PORTS + node * 10 + 4, "/metrics")[1].splitlines():
        if line.startswith("# TYPE "):
            yield line.removeprefix("# ")
        elif not line.startswith("#"):
            name = re.split(r"[{ ]", line)[0]
            yield from [name, *(f"{name} {label}" for label in re.findall(r'[{,](\w+)="', line))]


class Session:
    def __init__(self, project: Project, stack: ExitStack) -> None:
        self.project = project
        self.stack = stack
        self.cookie = ""

    def ui(self, path: str, body: str = "") -> set[str]:
        if not self.cookie:
            command = [str(self.project.binary), "ui", "--allow-changes", "--port", str(PORTS + 50)]
            process = Popen(command, cwd=self.project.directory, stdout=PIPE, stderr=DEVNULL, text=True)
            self.stack.enter_context(process)
            self.stack.callback(process.kill)
            token = next(found[0] for line in process.stdout or [] if (found := re.search(r"/open/\w+", line)))
            self.cookie = request(PORTS + 50, token)[0].getheader("Set-Cookie", "").split(";")[0]
        return route(PORTS + 50, path, body, self.cookie)

    def observe(self, step: str) -> set[str]:
        match self.project.fill(step).split(" "):
            case ["word", name]:
                return {fact for node in NODES for fact in word(node, name)}
            case ["metrics"]:
                return {fact for node in NODES for fact in metrics(node)}
            case ["admin", path]:
                return {fact for node in NODES for fact in route(PORTS + node * 10 + 5, path)}
            case ["ui", *arguments]:
                return self.ui(*arguments)
            case words:
                start = words.index("zkctl")
                environment = dict(word.split("=") for word in words[:start] if word != "misuse")
                done = self.project.run(*words[start + 1 :], environment=environment)
                return {f"exit {done.returncode}"} | shapes(done.stdout)

    def run(self, steps: list[str]) -> Iterator[tuple[str, set[str]]]:
        for step in steps:
            facts = self.observe(step)
            if "exit 2" not in facts or step.startswith(("misuse", "zkctl serve")):
                yield step.removeprefix("misuse "), facts
            if step == "admin /commands":
                names = re.findall(r'href="[^"]*?(\w+)"', request(PORTS + 15, "/commands")[1])
                yield from self.run([f"admin /commands/{name}" for name in names])


def record(binary: Path, scenario: str, inventory: str) -> str:
    """Keeps what all of several runs show, since some keys depend on timing."""
    files = {
        "inventories/local.yaml": inventory,
        "changed.yaml": inventory.replace("snapCount: 100", "snapCount: 200").replace("../.zkctl", ".zkctl"),
        "same-ports.yaml": inventory.replace("cluster: local", "cluster: other").replace("../.zkctl/local", "other"),
        "wrong.yaml": "cluster: wrong\nnodes: none\n",
        "wrong.cfg": "tickTime=often\nunknown=1\n",
    }
    absent = () if "admin_port" in inventory else ("admin", "metrics", "ui")
    steps = [line for line in scenario.splitlines() if line and not line.startswith(("#", *absent))]
    runs = []
    for _ in range(RUNS):
        with temporary(binary) as project, ExitStack() as stack:
            for name, text in files.items():
                project.write(name, text)
            runs.append(list(Session(project, stack).run(steps)))
    entries = [(f"file {name}", text.splitlines()) for name, text in files.items()]
    for results in zip(*runs, strict=True):
        facts = set.intersection(*(facts for _, facts in results))
        typed = {fact.split(": ")[0] for fact in facts if ": " in fact}
        entries.append((results[0][0], sorted(facts - typed)))
    return HEADER + "".join(f"\n{head}\n" + "".join(f"\t{line}\n" for line in lines) for head, lines in entries)

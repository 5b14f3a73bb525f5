"""Finds a release's commands and flags: those in its help, and the hidden ones that its parser accepts."""

import re
from collections.abc import Iterator

from .project import Project

# Values to try for a flag or an operand, until the parser accepts one.
SAMPLES = ["1", "a=b", "127.0.0.1:1", "0x1", "2026-01-01T00:00:00Z", "1s", "info", "mntr"]
HEADER = """\
# COMMAND | SPELLING | SPELLING ...: every spelling of one flag, or of the operands, that this release accepted.
# Written by tests/releases/record.py.
"""


class Parser:
    """Asks a release what it accepts. With `--help` at the end, nothing is executed."""

    def __init__(self, project: Project) -> None:
        self.project = project

    def help(self, *arguments: str) -> str | None:
        done = self.project.run(*arguments, "--help", environment={"ZKCTL_INVENTORY": "missing.yaml"})
        return done.stdout if done.returncode == 0 and "Usage:" in done.stdout else None

    def commands(self, parent: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], str]]:
        text = self.help(*parent) or ""
        yield parent, text
        if parent and "\nCommands:" not in text:
            return
        for name in sorted(set(re.findall(r"^  ([a-z][a-z-]+)  ", text, re.MULTILINE)) - {"help"}):
            # An operand also gets help, but that of the parent.
            if self.help(*parent, name) not in (None, text):
                yield from self.commands((*parent, name))

    def spellings(self, command: tuple[str, ...], names: list[str], values: list[str]) -> list[str]:
        if self.help(*command, f"{names[0]}={values[0] if values else SAMPLES[0]}") is None and not values:
            values = [value for value in SAMPLES[1:] if self.help(*command, f"{names[0]}={value}")][:1]
            if not values:
                return [name for name in names if self.help(*command, name)]
        values = values or SAMPLES[:1]
        wanted = [f"{names[0]}={value}" for value in values] + [f"{name} {values[0]}" for name in names[1:]]
        return [spelling for spelling in wanted if self.help(*command, *spelling.split())]

    def operands(self, command: tuple[str, ...], text: str) -> list[str]:
        """One sample for each operand; then each enumerated value in its place."""
        section = re.search(r"^Arguments:\n(.*?)^\S", text, re.MULTILINE | re.DOTALL)
        taken: list[str] = []
        others: list[str] = []
        for entry in re.split(r"^  (?=[<\[])", section[1], flags=re.MULTILINE)[1:] if section else []:
            values = enumerated(entry)
            fitting = [value for value in values or SAMPLES if self.help(*command, *taken, value)]
            others += [" ".join([*taken, value]) for value in fitting[1:] if values]
            taken += fitting[:1]
        return [" ".join(taken), *others] if taken else []


def enumerated(entry: str) -> list[str]:
    inline = re.search(r"\[possible\s+values:\s+([^\]]*)\]", entry)
    return re.split(r",\s+", inline[1]) if inline else re.findall(r"^ +- ([\w-]+)", entry, re.MULTILINE)


def flags(text: str) -> Iterator[tuple[list[str], list[str]]]:
    """The names and enumerated values of each flag in a help text."""
    for entry in re.split(r"^(?=  -\w|      --\w|\S)", text, flags=re.MULTILINE):
        if names := re.match(r" +(-\w\b)?(?:, )?(--[\w-]+)?", entry):
            found = [name for name in reversed(names.groups()) if name]
            if found and found[0] not in ("--help", "--version"):
                yield found, enumerated(entry)


def record(project: Project) -> str:
    parser = Parser(project)
    commands = list(parser.commands())
    candidates = list(flags(commands[0][1]))
    lines = []
    for command, text in commands:
        name = " ".join(["zkctl", *command])
        shown = {names[0]: (names, values) for names, values in [*candidates, *flags(text)]}
        found = [parser.spellings(command, names, values) for _, (names, values) in sorted(shown.items())]
        lines += [name] + [" | ".join([name, *each]) for each in [*found, parser.operands(command, text)] if each]
    return HEADER + "\n".join(lines) + "\n"

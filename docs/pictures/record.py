#!/usr/bin/env python3
"""Records the README's terminal session as an animated SVG, from real output.

Usage: docs/pictures/record.py ZKCTL_BINARY

Runs an ensemble of inventories/local.yaml in a temporary directory, so its ports must be free.
"""

import html
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
COMMANDS = (
    "zkctl status --server 127.0.0.1:2181,127.0.0.1:2281,127.0.0.1:2381",
    "zkctl top -n 1 -d 1 --only paths --depth 1",
    "zkctl shell deleteall /app/config",
    "zkctl data copy /app/config /app/config --before-delete --yes",
)
# Typed into the shell before the recording.
ZNODES = """create /app
create /app/config
create /app/config/database db1:5432
create /app/config/workers 4
"""
# Gives `top` something to show.
LOAD = "bench --yes -m mixed -c 4 --rate 300 --time 10"
COLUMNS, ROWS = 124, 30
CHAR_WIDTH, LINE_HEIGHT, MARGIN = 7.25, 17, 12
# Seconds added so that a viewer can read: after a command is typed, at least per line, and after its output.
TYPING, PER_LINE, READING = 1.0, 0.06, 3.0


class Line(NamedTuple):
    """A line of the terminal, and the second at which it appears."""

    at: float
    text: str


def record(binary: Path, directory: Path) -> list[Line]:
    """Runs COMMANDS and returns what they print. Exits if one fails."""
    lines: list[Line] = []
    clock = 0.0
    for command in COMMANDS:
        lines.append(Line(clock, f"$ {command}"))
        clock += TYPING
        arguments = [str(binary), *shlex.split(command)[1:]]
        last = time.monotonic()
        with subprocess.Popen(
            arguments, cwd=directory, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        ) as process:
            for text in process.stdout or ():
                now = time.monotonic()
                clock += max(now - last, PER_LINE)
                last = now
                lines.append(Line(clock, text.rstrip()))
        if process.returncode != 0:
            sys.exit(f"`{command}` exited with code {process.returncode}: {lines[-1].text}")
        clock += READING
    return [*lines, Line(clock, "$")]


def colour(text: str) -> str:
    """Highlights commands and the final verdict."""
    if text.startswith("$"):
        return "#79c0ff"
    return "#7ee787" if text.startswith("healthy") else "#d0d7de"


def svg(lines: list[Line]) -> str:
    """Draws all lines, and animates a cover that reveals them and a shift that scrolls them."""
    duration = lines[-1].at + READING
    width, height = round(COLUMNS * CHAR_WIDTH), ROWS * LINE_HEIGHT

    def keyframes(name: str, rows: list[int]) -> str:
        frames = "".join(
            f"{100 * line.at / duration:.2f}%{{transform:translateY({row * LINE_HEIGHT}px)}}"
            for line, row in zip(lines, rows, strict=True)
        )
        # The last frame is also the picture for viewers that do not animate.
        end = f"transform:translateY({rows[-1] * LINE_HEIGHT}px)"
        rule = f"#{name}{{{end};animation:{name} {duration:.1f}s step-end infinite}}"
        return f"{rule}\n@keyframes {name}{{{frames}}}"

    shown = range(1, len(lines) + 1)
    texts = [
        f'<text y="{row * LINE_HEIGHT - 4}" fill="{colour(line.text)}">{html.escape(line.text[:COLUMNS])}</text>'
        for row, line in zip(shown, lines, strict=True)
    ]
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width + 2 * MARGIN} {height + 2 * MARGIN}">',
        "<style>text{font:12px 'DejaVu Sans Mono',Menlo,Consolas,monospace;white-space:pre}",
        keyframes("scroll", [min(0, ROWS - count) for count in shown]),
        keyframes("cover", list(shown)),
        '</style><rect width="100%" height="100%" rx="6" fill="#0d1117"/>',
        f'<svg x="{MARGIN}" y="{MARGIN}" width="{width}" height="{height}"><g id="scroll">',
        *texts,
        f'<rect id="cover" width="{width}" height="{height}" fill="#0d1117"/></g></svg></svg>\n',
    ])


def main() -> None:
    """Writes terminal.svg beside this script."""
    if len(sys.argv) != 2 or not Path(sys.argv[1]).is_file():
        sys.exit(__doc__)
    binary = Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory(prefix="demo-") as name:
        directory = Path(name)
        (directory / "inventories").mkdir()
        shutil.copy(HERE.parents[1] / "inventories/local.yaml", directory / "inventories")
        try:
            subprocess.run([binary, "deploy", "--yes"], cwd=directory, check=True, capture_output=True)
            subprocess.run([binary, "shell"], input=ZNODES, text=True, cwd=directory, check=True, capture_output=True)
            with subprocess.Popen([binary, *shlex.split(LOAD)], cwd=directory, stdout=subprocess.DEVNULL):
                lines = record(binary, directory)
        finally:
            subprocess.run([binary, "stop", "--yes", "--quiet"], cwd=directory, check=False, capture_output=True)
    (HERE / "terminal.svg").write_text(svg(lines))


if __name__ == "__main__":
    main()

"""Records commands with their real output, and draws them as an animated SVG."""

import html
import shlex
import subprocess
import sys
import textwrap
import time
from pathlib import Path
from typing import NamedTuple

COLUMNS, ROWS = 124, 30
CHAR_WIDTH, LINE_HEIGHT, MARGIN = 7.25, 17, 12
# Seconds added so that a viewer can read: after a command is typed, after each line, and after its output.
TYPING, PER_LINE, READING = 1.0, 0.06, 3.0


class Line(NamedTuple):
    """A line of the terminal, and the second at which it appears."""

    at: float
    text: str


class Terminal:
    def __init__(self, binary: Path, directory: Path) -> None:
        self.binary, self.directory = binary, directory
        self.lines: list[Line] = []
        self.clock = 0.0

    def run(self, command: str) -> None:
        """Records a zkctl command and its output. Exits if the command fails."""
        self.show(f"$ {command}", TYPING)
        arguments = [str(self.binary), *shlex.split(command)[1:]]
        last = time.monotonic()
        with subprocess.Popen(arguments, cwd=self.directory, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
            for text in process.stdout or ():
                now = time.monotonic()
                self.clock += now - last
                last = now
                self.show(text.rstrip(), PER_LINE)
        if process.returncode != 0:
            sys.exit(f"`{command}` exited with code {process.returncode}: {self.lines[-1].text}")
        self.clock += READING

    def show(self, text: str, seconds: float) -> None:
        self.lines += [Line(self.clock, row) for row in textwrap.wrap(text, COLUMNS) or [""]]
        self.clock += seconds


def colour(text: str) -> str:
    """Highlights comments, commands and the final verdict."""
    if text.startswith("#"):
        return "#8b949e"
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
        f'<text y="{row * LINE_HEIGHT - 4}" fill="{colour(line.text)}">{html.escape(line.text)}</text>'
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

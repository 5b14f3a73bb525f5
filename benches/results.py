"""The raw figures of `make bench`: one JSON file for each part, their medians and ratios, and the comparison of two builds."""

import json
import statistics
from collections.abc import Iterable
from pathlib import Path
from typing import TypedDict

MIXES = ("get", "set", "create", "mixed", "app")
CLIENTS, PLACES = ("Java", "Go", "kazoo"), ("follower", "leader")
# The rows of large values: the load, the kilobytes of a value, and where the servers' data is.
LARGE_LOADS = {f"{mix} of {kilobytes} KB on {place}": (mix, kilobytes, place)
               for mix, place, sizes in (("get", "tmpfs", (100, 900)), ("set", "tmpfs", (100, 900)), ("set", "disk", (10, 100, 900)))
               for kilobytes in sizes}
# The values that are written to a disk with limited bandwidth.
BOUNDED_KILOBYTES = (10, 100, 900)
# The figures of which more is better.
RATES = ("per_second", "disk_share")
# What one run has measured.
Figures = dict[str, float]
# By row, then by `zkctl`, `apache` or `before`, then by the number of the round.
Rows = dict[str, dict[str, dict[str, Figures]]]
# Two builds differ if one is worse by more than this factor.
TOLERANCE = 1.05
# A follower that does not serve after this time is given up, and its run is saved with this time.
REJOIN_SECONDS_MAX = 180


class Setup(TypedDict):
    build: str
    sha256: str
    apache: str
    hardware: str
    # The version of the earlier build; empty if none was measured.
    before: str


def save(file: Path, setup: Setup, rows: Rows) -> None:
    file.write_text(json.dumps({"setup": setup, "rows": rows}, indent=1) + "\n")


class Results:
    def __init__(self, files: Iterable[Path]) -> None:
        parts = [json.loads(file.read_text()) for file in files]
        self.setups: list[Setup] = [part["setup"] for part in parts]
        self.rows: Rows = {name: row for part in parts for name, row in part["rows"].items()}

    def median(self, row: str, key: str, name: str = "zkctl") -> float:
        return statistics.median(run[key] for run in self.rows[row][name].values())

    def gain(self, row: str, key: str, rival: str = "apache") -> float:
        """How many times better zkctl is: the median over the rounds in which both ran."""
        pairs = [(self.rows[row]["zkctl"][turn][key], run[key]) for turn, run in self.rows[row][rival].items()]
        # CPU times count in clock ticks, so that of a short run can be 0.
        ratios = [a / b for a, b in (pairs if key in RATES else [(b, a) for a, b in pairs]) if b]
        return statistics.median(ratios) if ratios else 1

    def compare(self, file: Path) -> None:
        """Prints each figure beside those of the earlier build and of Apache, and saves that."""
        lines = []
        print(f"\n{'':<38}{'zkctl':>14}{'before':>14}{'better':>9}{'apache':>14}{'better':>9}")
        for row, found in self.rows.items():
            for key in found["zkctl"]["0"]:
                figures = {"zkctl": self.median(row, key)}
                text = f"{row:<24}{key:<14}{figures['zkctl']:>14,.2f}"
                for rival in ("before", "apache"):
                    if rival in found:
                        figures |= {rival: self.median(row, key, rival), f"better_than_{rival}": self.gain(row, key, rival)}
                    text += f"{figures[rival]:>14,.2f}{self.gain(row, key, rival):>8.2f}x" if rival in found else " " * 23
                is_worse = figures.get("better_than_before", 1) * TOLERANCE < 1
                print(text + "  WORSE" if is_worse else text.rstrip())
                lines.append({"row": row, "figure": key, "worse": is_worse, **figures})
        for name in sorted(self.rows.get("ten million", {}).keys() & self.rows.get("a million", {}).keys()):
            for key, what, share in (("load_us", "creating", 1), ("restart_s", "recovering", 10)):
                growth = self.median("ten million", key, name) / share / self.median("a million", key, name)
                print(f"{name}: {what} a znode takes {growth:.2f} times as long among ten million as among a million")
                lines.append({"row": "ten million beside a million, per znode", "figure": key, name: growth})
        file.write_text(json.dumps(lines, indent=1) + "\n")

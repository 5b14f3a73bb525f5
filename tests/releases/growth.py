#!/usr/bin/env python3
"""Fails if the library has grown beyond the releases and additions.txt, or if rustdoc warns. `make gate-library` runs it."""

import argparse
from pathlib import Path

from recorder import library, surface

HERE = Path(__file__).resolve().parent


def lines(*files: Path) -> list[str]:
    found = (line.split("#")[0].strip() for file in files for line in file.read_text().splitlines())
    return [line for line in found if line]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rustdoc", type=Path, help="a directory with rustdoc's JSON; made of this checkout unless given")
    parser.add_argument("--records", type=Path, default=HERE, help="the directory of the records and additions.txt")
    parser.add_argument("--print", action="store_true", help="print the library's paths instead")
    arguments = parser.parse_args()

    built = library.Library(arguments.rustdoc or library.document(HERE.parent.parent, "-D warnings"))
    if arguments.print:
        print(surface.record(built), end="")
        return
    released = lines(*arguments.records.glob("*/paths.txt"))
    problems = sorted(set(surface.growth(built, released, lines(arguments.records / "additions.txt"))))
    if problems:
        raise SystemExit("\n".join([*problems, 'See "The public library" in docs/CONTRIBUTING.md.']))
    print("library: no path beyond the releases and additions.txt")


if __name__ == "__main__":
    main()

"""An mdBook preprocessor for links to files that are not on the site, such as tests and example programs.

Such a link leads to the file below SOURCE_URL, or in this checkout if that variable is not set.
"""

import json
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

DOCS = Path(__file__).resolve().parents[1]
SOURCE_URL = os.environ.get("SOURCE_URL") or DOCS.parent.as_uri()
RELATIVE_FILE = re.compile(r"(?<=\]\()[^):#\s]+(?=[#)])")


def chapters(items: list[Any]) -> Iterator[dict[str, Any]]:
    for item in items:
        if "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def rewritten(chapter: dict[str, Any], pages: set[Path]) -> str:
    def target(link: re.Match[str]) -> str:
        file = ((DOCS / chapter["source_path"]).parent / link[0]).resolve()
        if file == DOCS / "README.md":
            # mdBook renames this page, but not the links to it.
            return link[0].replace("README.md", "index.md")
        if file in pages or file.parent == DOCS / "pictures":
            return link[0]
        return f"{SOURCE_URL}/{file.relative_to(DOCS.parent)}"

    return RELATIVE_FILE.sub(target, chapter["content"])


def main() -> None:
    # mdBook first asks whether the preprocessor supports a renderer, and takes exit code 0 for yes.
    if sys.argv[1:2] == ["supports"]:
        return
    _, book = json.load(sys.stdin)
    pages = {DOCS / chapter["source_path"] for chapter in chapters(book["items"])}
    for chapter in chapters(book["items"]):
        chapter["content"] = rewritten(chapter, pages)
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()

"""An mdBook preprocessor that adds the reference which the binary and the source already contain.

It adds the help of every command, the inventory's keys, the Helm chart's values, the meanings of the metrics, the alerts, the
reasons why settings have no effect, the crates, and the planner's rules.
The environment variable ZKCTL names the binary. The build fails if a source file no longer has the form that is read here.
"""

import json
import os
import re
import subprocess
import sys
import tomllib
from collections.abc import Iterable, Iterator, Sequence
from itertools import takewhile
from pathlib import Path
from typing import Any

from source_links import DOCS, chapters

Chapter = dict[str, Any]
Schema = dict[str, Any]

# A code span such as `zkctl data --help`, unless the span is already the text of a link.
HELP_SPAN = re.compile(r"(?<!\[)`(zkctl(?: [a-z][a-z-]*)*) --help`")


def source(path: str) -> str:
    return (DOCS.parent / path).read_text(encoding="utf-8")


def first_match(pattern: str, text: str, place: str) -> str:
    found = re.search(pattern, text, re.DOTALL)
    if not found:
        sys.exit(f"docs/site/reference.py: nothing in {place} matches `{pattern}`; adapt this script to the change")
    return found[1]


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [header, ["---"] * len(header), *rows]
    return "".join("| " + " | ".join(cell.replace("|", r"\|") for cell in line) + " |\n" for line in lines)


def slug(heading: str) -> str:
    return heading.lower().replace(" ", "-")


def add_page(parent: Chapter, title: str, content: str) -> str:
    """Adds a page below `parent` in the table of contents, and returns its path. The page has no file."""
    path = str(Path(parent["path"]).with_name(f"{Path(parent['path']).stem}-{slug(title)}.md"))
    page = {
        "name": title,
        "content": f"# {title}\n\n{content}",
        "number": [*parent["number"], len(parent["sub_items"]) + 1],
        "sub_items": [],
        "path": path,
        "source_path": path,
        "parent_names": [*parent["parent_names"], parent["name"]],
    }
    parent["sub_items"].append({"Chapter": page})
    return path


def help_of(command: str) -> str:
    """The help of a command such as `zkctl data du`. The environment is fixed, because the help shows the values of variables."""
    arguments = [*command.split(), "--help"]
    return subprocess.check_output(arguments, executable=os.environ["ZKCTL"], env={"COLUMNS": "100"}, encoding="utf-8")


def command_groups(help_text: str) -> Iterator[tuple[str, list[str]]]:
    """The titled lists of subcommands between the usage and the arguments or options."""
    parts = first_match(r"\nUsage:.*?\n\n(.*)", help_text, "the help").split("\n\n")
    for part in takewhile(lambda part: not part.startswith(("Arguments", "Options")), parts):
        names = re.findall(r"(?m)^  ([a-z][a-z-]*)  ", part)
        yield part.splitlines()[0], [name for name in names if name != "help"]


def with_subcommands(command: str) -> Iterator[tuple[str, str]]:
    """The command and all its subcommands, each with its help."""
    help_text = help_of(command)
    yield command, help_text
    for _, names in command_groups(help_text):
        for name in names:
            yield from with_subcommands(f"{command} {name}")


def help_section(command: str, help_text: str) -> str:
    return f"\n## {command}\n\n```text\n{help_text}```\n"


def add_commands(index: Chapter) -> dict[str, str]:
    """Adds a page for each group of commands. Returns the page of each command."""
    top = help_of("zkctl")
    index["content"] += help_section("zkctl", top)
    pages = {"zkctl": index["path"]}
    for title, names in command_groups(top):
        helps = dict(entry for name in names for entry in with_subcommands(f"zkctl {name}"))
        path = add_page(index, title, "".join(help_section(*entry) for entry in helps.items()))
        pages |= dict.fromkeys(helps, path)
    return pages


def link_to_help(chapter: Chapter, pages: dict[str, str]) -> None:
    def link(span: re.Match[str]) -> str:
        if span[1] not in pages:
            sys.exit(f"docs/site/reference.py: {chapter['path']} names `{span[1]}`, which is no command of the binary")
        page = os.path.relpath(pages[span[1]], Path(chapter["path"]).parent)
        return f"[{span[0]}]({page}#{slug(span[1])})"

    # Every second part is a code block.
    parts = chapter["content"].split("```")
    parts[::2] = [HELP_SPAN.sub(link, part) for part in parts[::2]]
    chapter["content"] = "```".join(parts)


def resolved(schema: Schema, root: Schema) -> Schema:
    """The schema together with what its `$ref` names, and with the keywords of its alternatives."""
    inherited: Schema = {}
    if "$ref" in schema:
        inherited = root
        for name in schema["$ref"].split("/")[1:]:
            inherited = inherited[name]
    for alternative in schema.get("oneOf", []):
        inherited = inherited | alternative
    return inherited | schema


def allowed_values(key: Schema) -> str:
    if "maximum" in key:
        return f"{key['minimum']} to {key['maximum']}"
    if key.get("type") in ("boolean", ["boolean", "string"]):
        return "boolean"
    if "items" in key:
        return "list"
    if "anyOf" in key:
        return "text, or list"
    values = [f"`{value}`" for value in key.get("enum", []) if isinstance(value, str)]
    return ", ".join(values + ["map"] * (key.get("type") == "object"))


def key_rows(section: Schema, root: Schema, prefix: str, described: dict[str, str]) -> Iterator[list[str]]:
    """The rows of a section and its subsections. `described` maps each shared subsection to the key under which its rows stand."""
    for name, own in section["properties"].items():
        path, key = prefix + name, resolved(own, root)
        default = "required" if name in section.get("required", []) else ""
        if "default" in key:
            default = "`" + json.dumps(key["default"]).strip('"') + "`"
        subsection = key.get("items", key)
        first = described.setdefault(own.get("$ref", path), path) if "properties" in subsection else path
        meaning = key.get("description", "") if first == path else f"The same keys as `{first}`."
        yield [f"`{path}`", allowed_values(key), default, meaning]
        if "properties" in subsection and first == path:
            yield from key_rows(subsection, root, f"{path}[]." if "items" in key else f"{path}.", described)


def inventory_keys() -> str:
    root = json.loads(source("templates/inventory.schema.json"))
    legend = "`[]` stands for each entry of a list. [Inventory](inventory.md) has an example, and says how values are read.\n\n"
    return legend + table(["key", "values", "default", "meaning"], key_rows(root, root, "", {}))


def metric_meanings() -> str:
    lines = (line.split(" ", 1) for line in source("src/proto/wire/metric_help.txt").splitlines())
    return table(["metric", "meaning"], ([f"`{name}`", meaning] for name, meaning in lines))


def alerts() -> str:
    """A section for each rule, without the job's label and the inventory's name, which `render` fills in."""
    path = "templates/prometheus-alerts.yaml"
    text = re.sub(r'\{job="[^"]*"\}| -i @INVENTORY@', "", source(path))
    text = re.sub(r"@([A-Z_]+)@", r"\1", text)
    text = re.sub(r"\{\{ \$(?:labels\.)?(\w+)[^}]*\}\}", lambda variable: variable[1].upper(), text)
    sections = []
    for rule in first_match(r"- alert: (.*)", text, path).split("- alert: "):
        summary, severity, expression = (
            first_match(pattern, rule, path) for pattern in (r'summary: "([^\n]*)"', r"severity: (\w+)", r"expr: ([^\n]*)")
        )
        duration = re.search(r"(?m)^ *for: (\w+)", rule)
        condition = f"has held for {duration[1]}" if duration else "holds"
        sections.append(
            f"\n### {rule.split()[0]}\n\n{summary}\n\n"
            f"The alert has the severity `{severity}`, and fires when this condition {condition}:\n\n```text\n{expression}\n```\n"
        )
    return "".join(sections)


def settings_without_effect() -> str:
    """In the two lists, a comment gives the reason for all keys up to the next comment."""
    path = "src/proto/config/defaults.rs"
    keys_by_reason: dict[str, list[str]] = {}
    for name in ("WITHOUT_EFFECT", "ABSENT"):
        body = first_match(rf"const {name}: [^\n]*\n( *//.*?)\];", source(path), path)
        for comment, keys in re.findall(r'((?: *//.*\n)+)((?: *".*\n)+)', body):
            reason = " ".join(comment.replace("//", "").split())
            names = (f"`{key}*`" if key.endswith((".", "_")) else f"`{key}`" for key in re.findall(r'"(.*)"', keys))
            keys_by_reason.setdefault(reason, []).extend(names)
    legend = "A name with `*` stands for the keys that have no row in the [server configuration](configuration.md#settings).\n\n"
    return legend + table(["setting", "why it has no effect"], ([", ".join(keys), why] for why, keys in keys_by_reason.items()))


def crates() -> str:
    """A crate's description is the first paragraph of its lib.rs."""
    rows = []
    for manifest in sorted((DOCS.parent / "src").rglob("Cargo.toml")):
        directory = manifest.parent.relative_to(DOCS.parent)
        cargo = tomllib.loads(manifest.read_text(encoding="utf-8"))
        comment = first_match(r"\A((?://! [^\n]*\n)+)", source(f"{directory}/lib.rs"), f"{directory}/lib.rs")
        used = [f"`{name}`" for name in cargo.get("dependencies", {}) if name.startswith("zkctl-")]
        rows.append([f"`{cargo['package']['name']}`", f"`{directory}`", " ".join(comment.replace("//!", "").split()), ", ".join(used)])
    return table(["crate", "directory", "description", "uses"], rows)


def planner_rules() -> str:
    path = "src/ops/rules/table.rs"
    text = source(path)
    exit_codes = dict(re.findall(r"const (\w+): u8 = (\d+);", source("src/reports/exit.rs")))

    def items(expression: str) -> list[str]:
        """The names in a slice, or in the constant that the expression names."""
        if not expression.startswith("&"):
            expression = first_match(rf"const {expression}:[^=]*=(.*?);", text, path)
        return re.findall(r"\w+", expression)

    def words(variant: str) -> str:
        return re.sub(r"(?<=.)(?=[A-Z])", " ", variant).lower()

    body = first_match(r"const RULES:(.*?)\n\];", text, path)
    rules = re.findall(r'\brule\("([^"]*)",\s*(&\[[^]]*\]|\w+),\s*(&\[[^]]*\]|\w+),\s*(\w+),', body)
    if len(rules) != len(re.findall(r"\brule\(", body)):
        sys.exit(f"docs/site/reference.py: a rule in {path} cannot be read; adapt this script to the change")
    rows = (
        [name, ", ".join(map(words, items(intents))), " or ".join(exit_codes[code] for code in items(exits)) or "warns", words(rank)]
        for name, intents, exits, rank in rules
    )
    legend = "[The planner](planner.md) applies these rules in this order.\n\n"
    return legend + table(["the rule finds that", "intents", "exit code", "rank"], rows)


def main() -> None:
    # mdBook first asks whether the preprocessor supports a renderer, and takes exit code 0 for yes.
    if sys.argv[1:2] == ["supports"]:
        return
    _, book = json.load(sys.stdin)
    written = {chapter["path"]: chapter for chapter in chapters(book["items"])}
    help_pages = add_commands(written["reference/commands.md"])
    for chapter in written.values():
        link_to_help(chapter, help_pages)
    written["reference/status.md"]["content"] += alerts()
    add_page(written["operating/kubernetes.md"], "Values of the chart", f"```yaml\n{source('packaging/helm/zkctl/values.yaml')}```\n")
    add_page(written["reference/inventory.md"], "Keys of the inventory", inventory_keys())
    add_page(written["reference/configuration.md"], "Settings without effect", settings_without_effect())
    add_page(written["reference/metrics.md"], "Meanings of the metrics", metric_meanings())
    add_page(written["internals/architecture.md"], "List of crates", crates())
    add_page(written["internals/planner.md"], "Rules of identity and recovery", planner_rules())
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()

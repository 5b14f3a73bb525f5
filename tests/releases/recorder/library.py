"""Turns rustdoc's JSON into `library.rs`, which names every public item of a release with its type.

Each line is a call of `api!` (tests/releases/library.rs). The file compiles only while all items exist.
"""

import json
import os
import re
import subprocess
import sys
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

Json = Any
PRELUDE = {"Box", "String", "Vec", "Option", "Clone", "Copy", "Eq", "Ord", "PartialEq", "PartialOrd", "From", "Into"}
PRELUDE |= {"Default", "Iterator", "IntoIterator", "ExactSizeIterator", "FromIterator", "Send", "Sync", "Sized"}
PRELUDE |= {"Fn", "FnMut", "FnOnce", "Future", "AsRef"}
# Foreign items that are not public at their crate and first module. Other foreign types are left to inference.
FOREIGN = {
    "core::result::Result": "Result",
    "core::sync::atomic::AtomicBool": "std::sync::atomic::AtomicBool",
    "alloc::vec::into_iter::IntoIter": "std::vec::IntoIter",
    "bytes::bytes::Bytes": "::bytes::Bytes",
    "rustls::client::client_conn::ClientConfig": "rustls::ClientConfig",
    "rustls::server::server_conn::ServerConfig": "rustls::ServerConfig",
    "rustls_pki_types::CertificateDer": "rustls::pki_types::CertificateDer",
    "serde_core::de::Deserialize": "serde::Deserialize",
    "serde_core::ser::Serialize": "serde::Serialize",
    "serde_json::value::Value": "serde_json::Value",
    "tokio::net::unix::stream::UnixStream": "tokio::net::UnixStream",
    "tokio::sync::mpsc::unbounded::UnboundedReceiver": "tokio::sync::mpsc::UnboundedReceiver",
}
# Traits that the compiler implements and no caller asks for.
INCIDENTAL = {"Freeze", "Unpin", "UnsafeUnpin", "UnwindSafe", "RefUnwindSafe", "StructuralPartialEq", "TrivialClone"}


@dataclass(frozen=True)
class Item:
    """An item of one of the workspace's crates."""

    crate: str
    id: int


class Library:
    """The public items of the crate `zkctl`, with those that it re-exports from the workspace."""

    def __init__(self, directory: Path) -> None:
        self.crates = {file.stem: json.loads(file.read_text()) for file in directory.glob("zkctl*.json")}
        self.defined = {
            (tuple(entry["path"]), entry["kind"]): Item(name, int(number))
            for name, crate in self.crates.items()
            for number, entry in crate["paths"].items()
            if entry["crate_id"] == 0
        }
        self.paths: dict[Item, list[str]] = {}
        queue = deque([("", Item("zkctl", self.crates["zkctl"]["root"]))])
        while queue:
            prefix, module = queue.popleft()
            for name, item in sorted(self.members(module), key=lambda member: member[0]):
                self.paths.setdefault(item, []).append(prefix + name)
                if "module" in self.get(item)["inner"]:
                    queue.append((f"{prefix}{name}::", item))

    def get(self, item: Item) -> Json:
        return self.crates[item.crate]["index"][str(item.id)]

    def all(self, crate: str, numbers: list[int | None]) -> list[Json]:
        return [self.get(Item(crate, number)) for number in numbers if number is not None]

    def resolve(self, crate: str, number: int) -> Item | None:
        """The item that `crate` knows by this number, unless it is foreign to the workspace."""
        entry = self.crates[crate]["paths"].get(str(number))
        if entry is None or entry["crate_id"] == 0:
            return Item(crate, number)
        return self.defined.get((tuple(entry["path"]), entry["kind"]))

    def members(self, module: Item) -> list[tuple[str, Item]]:
        named: list[tuple[str, Item]] = []
        globbed: list[tuple[str, Item]] = []
        for member in self.all(module.crate, self.get(module)["inner"]["module"]["items"]):
            use = member["inner"].get("use")
            if use is None:
                named.append((member["name"], Item(module.crate, member["id"])))
            elif (target := self.resolve(module.crate, use["id"])) is None:
                raise SystemExit(f"{use['source']} is re-exported from another project, which cannot be recorded")
            elif use["is_glob"]:
                globbed += self.members(target)
            else:
                named.append((use["name"], target))
        return named + [member for member in globbed if member[0] not in dict(named)]


def only(tagged: Json) -> tuple[str, Json]:
    """Tag and content of one of rustdoc's enums."""
    return (tagged, None) if isinstance(tagged, str) else next(iter(tagged.items()))


@dataclass
class Types:
    """Writes types as Rust, for a reader who has `use zkctl::*`."""

    library: Library
    crate: str
    # What stands for `Self`, for a lifetime, or for an elided lifetime (the key "").
    names: dict[str, str] = field(default_factory=dict)

    def but(self, names: dict[str, str]) -> "Types":
        return Types(self.library, self.crate, self.names | names)

    def lifetime(self, name: str | None) -> str:
        return self.names.get("", "'_") if name in (None, "'_") else self.names.get(name or "", name or "")

    def path(self, path: Json) -> str:
        item = self.library.resolve(self.crate, path["id"])
        if item is not None:
            name = self.library.paths.get(item, ["_"])[0]
        else:
            parts = self.library.crates[self.crate]["paths"][str(path["id"])]["path"]
            standard = parts[-1] if parts[-1] in PRELUDE else f"std::{parts[1]}::{parts[-1]}"
            name = FOREIGN.get("::".join(parts), standard if parts[0] in ("std", "core", "alloc") else "_")
        return name if name == "_" else name + self.arguments(path["args"])

    def arguments(self, arguments: Json) -> str:
        if not arguments:
            return ""
        kind, inner = only(arguments)
        if kind == "parenthesized":
            return self.but({"": "'_"}).call(inner["inputs"], inner["output"])
        parts = [
            self.lifetime(value) if tag == "lifetime" else self.type(value) if tag == "type" else value["expr"]
            for tag, value in map(only, inner["args"])
        ]
        parts += [f"{c['name']} = {self.type(c['binding']['equality']['type'])}" for c in inner["constraints"]]
        return f"<{', '.join(parts)}>" if parts else ""

    def call(self, inputs: list[Json], output: Json) -> str:
        return f"({', '.join(map(self.type, inputs))})" + (f" -> {self.type(output)}" if output else "")

    def bounds(self, bounds: list[Json]) -> str:
        parts = []
        for kind, bound in map(only, bounds):
            if kind == "outlives":
                parts.append(self.lifetime(bound))
            elif kind == "trait_bound":
                modifier = "?" if bound["modifier"] == "maybe" else ""
                parts.append(binder(bound["generic_params"]) + modifier + self.path(bound["trait"]))
        return " + ".join(parts)

    def type(self, tagged: Json) -> str:
        kind, inner = only(tagged)
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "primitive" | "generic":
                return self.names.get(inner, "!" if inner == "never" else str(inner))
            case "tuple":
                return f"({', '.join(map(self.type, inner))}{',' * (len(inner) == 1)})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                lifetime, target = self.lifetime(inner["lifetime"]), self.type(inner["type"])
                if only(inner["type"])[0] in ("dyn_trait", "impl_trait") and (" + " in target or "->" in target):
                    target = f"({target})"
                return "&" + (lifetime + " ") * (lifetime != "'_") + "mut " * bool(inner["is_mutable"]) + target
            case "impl_trait":
                return "impl " + self.bounds(inner)
            case "dyn_trait":
                traits = [binder(bound["generic_params"]) + self.path(bound["trait"]) for bound in inner["traits"]]
                return "dyn " + " + ".join(traits + [self.lifetime(inner["lifetime"])] * bool(inner["lifetime"]))
            case "function_pointer":
                inputs = [input_ for _, input_ in inner["sig"]["inputs"]]
                return binder(inner["generic_params"]) + "fn" + self.but({"": "'_"}).call(inputs, inner["sig"]["output"])
            case "qualified_path":
                return f"{self.type(inner['self_type'])}::{inner['name']}"
        raise SystemExit(f"rustdoc's type `{kind}` is not known to {__file__}")

    def generics(self, *generics: Json) -> tuple[list[str], str]:
        """The parameters of an impl and its function, and their `where` clause."""
        parameters, clauses = [], []
        for parameter in (parameter for part in generics for parameter in part["params"]):
            kind, inner = only(parameter["kind"])
            if kind == "lifetime":
                parameters.append(parameter["name"])
            elif kind == "const":
                parameters.append(f"const {parameter['name']}: {self.type(inner['type'])}")
            elif not inner["is_synthetic"]:
                parameters.append(f"{parameter['name']}: {self.bounds(inner['bounds'])}".removesuffix(": "))
        for kind, inner in (only(clause) for part in generics for clause in part["where_predicates"]):
            if kind == "bound_predicate":
                clauses.append(f"{self.type(inner['type'])}: {self.bounds(inner['bounds'])}")
        parameters.sort(key=lambda parameter: not parameter.startswith("'"))
        return parameters, " where " + ", ".join(clauses) if clauses else ""


NO_GENERICS: Json = {"params": [], "where_predicates": []}


def binder(parameters: list[Json]) -> str:
    return f"for<{', '.join(parameter['name'] for parameter in parameters)}> " if parameters else ""


def angled(parameters: list[str]) -> str:
    return f"<{', '.join(parameters)}>" if parameters else ""


def function(types: Types, path: str, callee: str, inner: Json, outer: Json = NO_GENERICS) -> str:
    """A plain function must coerce to its pointer type. Any other must be callable from one with its signature."""
    inputs, output = [input_ for _, input_ in inner["sig"]["inputs"]], inner["sig"]["output"]
    parameters, clause = types.generics(outer, inner["generics"])
    arguments = [types.type(input_) for input_ in inputs]
    result = types.type(output) if output else ""
    has_self = bool(inputs) and inner["sig"]["inputs"][0][0] == "self"
    if has_self and "borrowed_ref" in inputs[0] and inputs[0]["borrowed_ref"]["lifetime"] is None:
        # Outside of an impl, an elided lifetime of the result no longer means that of `self`.
        borrowed = types.but({"": "'s"}).type(output) if output else ""
        if borrowed != result and "".join(arguments).count("&") + "".join(arguments).count("'") > 1:
            arguments[0], result, parameters = "&'s " + arguments[0][1:], borrowed, ["'s", *parameters]
    result = result and f" -> {result}"
    is_async = inner["header"]["is_async"]
    signature = " ".join([*parameters, *arguments, result, clause])
    if not (parameters or is_async or "impl " in signature or "'_" in callee):
        return f"{path} = fn({', '.join(arguments)}){result}"
    if re.search(r"(?<![\w'])_(?!\w)", signature):
        print(f"warning: {path} is not recorded: its signature has a type without a public path", file=sys.stderr)
        return ""
    if result.startswith(" -> impl"):
        # The call needs no more than the bounds; which lifetimes the result captures is left open.
        result = result.replace(" + '_", "").replace(" + 's", "")
    names = "abcdeghijklmnopq"[: len(arguments)]
    declared = ", ".join(f"{name}: {argument}" for name, argument in zip(names, arguments, strict=True))
    explicit = [p["name"] for p in inner["generics"]["params"] if not p["name"].startswith(("'", "impl "))]
    body = callee + ("::" + angled(explicit)) * bool(explicit) + f"({', '.join(names)})" + ".await" * is_async
    return f"{path} {{ {'async ' * is_async}fn f{angled(parameters)}({declared}){result}{clause} {{ {body} }} }}"


def implemented(types: Types, path: str, impls: list[Json]) -> Iterator[str]:
    """Methods, associated constants and traits of a type."""
    traits = set()
    for impl in (item["inner"]["impl"] for item in impls):
        if impl["blanket_impl"] or impl["is_negative"]:
            continue
        owner = types.type(impl["for"])
        inside = types.but({"Self": owner})
        if impl["trait"] is None:
            for member in types.library.all(types.crate, impl["items"]):
                kind, inner = only(member["inner"])
                name = f"{path}::{member['name']}"
                if kind == "function":
                    yield function(inside, name, f"<{owner}>::{member['name']}", inner, impl["generics"])
                else:
                    yield f"{name} = {inside.type(inner['type'])}"
        elif all("lifetime" in parameter["kind"] for parameter in impl["generics"]["params"]):
            static = inside.but({p["name"]: "'static" for p in impl["generics"]["params"]} | {"": "'static"})
            trait = static.path(impl["trait"])
            if owner.split("<")[0] == path and impl["trait"]["path"].split("::")[-1] not in INCIDENTAL and trait != "_":
                traits.add((static.type(impl["for"]), trait))
    for owner in sorted({owner for owner, _ in traits}):
        bounds = " + ".join(sorted(trait for other, trait in traits if other == owner and "<_>" not in trait))
        yield f"{path}::traits for {owner}: {bounds}"


def data_type(types: Types, path: str, kind: str, inner: Json) -> Iterator[str]:
    """Fields or variants of a struct or an enum. Type parameters are `u8`, and lifetimes are left to inference."""
    parameters = inner["generics"]["params"]
    filled = {p["name"]: "'_" if "lifetime" in p["kind"] else "u8" for p in parameters}
    inside = types.but(filled | {"Self": path + angled(list(filled.values()))})
    is_generic = "u8" in filled.values()

    def fields(numbers: list[int | None]) -> list[tuple[str, str]]:
        found = types.library.all(types.crate, numbers)
        return [(item["name"], inside.type(item["inner"]["struct_field"])) for item in found]

    if kind == "struct":
        form, content = only(inner["kind"])
        for name, type_ in fields(content["fields"] if form == "plain" else content or []):
            generic = f"{path} {{ let _: *const {type_} = &raw const any::<&{inside.names['Self']}>().{name}; }}"
            yield generic if is_generic else f"{path}.{name}: {type_}"
        return
    for variant in types.library.all(types.crate, inner["variants"]):
        form, content = only(variant["inner"]["variant"]["kind"])
        name = f"{path}::{variant['name']}"
        if form == "struct":
            yield f"{name} match {{ {', '.join(f'{a}: {b}' for a, b in fields(content['fields']))} }}"
        elif form == "tuple":
            yield f"{name} new({', '.join(type_ for _, type_ in fields(content))}) -> {inside.names['Self']}"
        else:
            yield f"{name} = {inside.names['Self']}"


def trait(types: Types, path: str, inner: Json) -> Iterator[str]:
    """Each method can be called, and the required ones still suffice to implement the trait."""
    bound = {"trait_bound": {"trait": {"id": inner["id"], "args": None}, "generic_params": [], "modifier": "none"}}
    parameter = {"name": "S", "kind": {"type": {"bounds": [bound], "is_synthetic": False}}}
    generics = {"params": [parameter, *inner["generics"]["params"]], "where_predicates": []}
    inside = types.but({"Self": "S"})
    own, _ = types.generics(inner["generics"])
    required = []
    for member in types.library.all(types.crate, inner["items"]):
        kind, method = only(member["inner"])
        if kind != "function":
            raise SystemExit(f"{path}::{member['name']}: only methods of traits are known to {__file__}")
        yield function(inside, f"{path}::{member['name']}", f"S::{member['name']}", method, generics)
        if not method["has_body"]:
            parameters, clause = types.generics(method["generics"])
            inputs = [f"{'self' if n == 'self' else '_'}: {types.type(t)}" for n, t in method["sig"]["inputs"]]
            result = f" -> {types.type(method['sig']['output'])}" if method["sig"]["output"] else ""
            body = "async { unreachable!() }" if result.startswith(" -> impl Future") else "unreachable!()"
            head = f"{'async ' * method['header']['is_async']}fn {member['name']}{angled(parameters)}"
            required.append(f"{head}({', '.join(inputs)}){result}{clause} {{ {body} }}")
    if not own and set(types.bounds(inner["bounds"]).split(" + ")) <= {"", "Send", "Sync", "Sized", "'static"}:
        yield f"{path}::implementation {{ struct S; impl {path} for S {{ {' '.join(required)} }} }}"


def checks(library: Library, item: Item) -> Iterator[str]:
    path, *other_paths = library.paths[item]
    kind, inner = only(library.get(item)["inner"])
    types = Types(library, item.crate)
    yield from other_paths
    if kind == "function":
        yield function(types, path, path, inner)
    elif kind in ("constant", "static"):
        yield f"{path} = {types.type(inner['type'])}"
    else:
        yield path
    if kind in ("struct", "enum"):
        yield from data_type(types, path, kind, inner)
        yield from implemented(types, path, library.all(item.crate, inner["impls"]))
    elif kind == "trait":
        yield from trait(types, path, inner | {"id": item.id})


def document(sources: Path, lints: str = "--cap-lints allow") -> Path:
    """Runs rustdoc on the sources, and returns the directory of its JSON."""
    command = ["cargo", "doc", "--locked", "--workspace", "--exclude", "zkctl-fuzz", "--lib", "--no-deps", "--target-dir", "target"]
    environment = os.environ | {"RUSTDOC": str(Path(__file__).resolve().parent.parent / "rustdoc"), "RUSTDOCFLAGS": lints}
    if code := subprocess.run(command, cwd=sources, env=environment, check=False).returncode:
        raise SystemExit(code)
    return sources / "target/doc"


def record(library: Library) -> str:
    """The text of `library.rs`: a function for each module of the second level, to keep them quick to compile."""
    groups: dict[str, list[str]] = {}
    for item, paths in sorted(library.paths.items(), key=lambda entry: entry[1][0]):
        parts = paths[0].split("::")
        groups.setdefault("_".join(parts[: 2 if len(parts) > 2 else 1]), []).extend(checks(library, item))
    text = "// The public items of this release. Written by tests/releases/record.py; never edited.\n"
    for group, lines in groups.items():
        text += f"\nfn {group}() {{\n" + "".join(f"api!({line});\n" for line in lines if line) + "}\n"
    return text

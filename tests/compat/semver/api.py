"""The public items of a set of crates and every path to them, read from rustdoc JSON."""

import json
import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = Any

FORMAT_VERSION = 57
# It follows the .proto files, so a release does not pin it.
UNSTABLE_MODULE = "quorate_proto::current"
KEYWORDS = re.compile(
    "abstract|as|async|await|become|box|break|const|continue|do|dyn|else|enum|extern|false|final|fn|for|gen|if|impl|"
    "in|let|loop|macro|match|mod|move|mut|override|priv|pub|ref|return|static|struct|trait|true|try|type|typeof|"
    "unsafe|unsized|use|virtual|where|while|yield"
)


def identifier(name: str) -> str:
    return f"r#{name}" if KEYWORDS.fullmatch(name) else name


def tagged(value: Json) -> tuple[str, Json]:
    """The name and the content of a serialised Rust enum."""
    if isinstance(value, str):
        return value, None
    [(tag, content)] = value.items()
    return tag, content


class Crate:
    def __init__(self, file: Path) -> None:
        document = json.loads(file.read_text())
        if document["format_version"] != FORMAT_VERSION:
            raise SystemExit(
                f"{file} has rustdoc format {document['format_version']}, expected {FORMAT_VERSION}: "
                "use Rust 1.95, or adapt the generator to the new format"
            )
        self.index: dict[int, Json] = {int(key): item for key, item in document["index"].items()}
        self.paths: dict[int, Json] = {int(key): item for key, item in document["paths"].items()}
        self.root = Item(self, document["root"])
        self.name = self.root.name


@dataclass(frozen=True)
class Item:
    crate: Crate
    id: int

    @property
    def json(self) -> Json:
        return self.crate.index[self.id]

    @property
    def name(self) -> str:
        return identifier(self.json["name"])

    @property
    def kind(self) -> str:
        return tagged(self.json["inner"])[0]

    @property
    def inner(self) -> Json:
        return tagged(self.json["inner"])[1]

    @property
    def is_exhaustive(self) -> bool:
        return "non_exhaustive" not in self.json["attrs"]

    def children(self, ids: list[int]) -> list["Item"]:
        """The public ones of the given items."""
        return [Item(self.crate, id) for id in ids if is_public(self.crate.index[id])]


class Api:
    def __init__(self, files: list[Path], uses: Counter[str]) -> None:
        self.crates = sorted(map(Crate, files), key=lambda crate: crate.name)
        self._defined = {
            (summary["kind"], *summary["path"]): Item(crate, id)
            for crate in self.crates
            for id, summary in crate.paths.items()
            if summary["crate_id"] == 0 and id in crate.index
        }
        # Each crate's public paths. The item is None if a third party defines it.
        self.exports = {
            crate.name: sorted(self._walk(crate.root, crate.name, ()), key=export_order) for crate in self.crates
        }
        paths: defaultdict[Item, list[str]] = defaultdict(list)
        for exports in self.exports.values():
            for path, item in exports:
                if item:
                    paths[item].append(path)
        # The path by which signatures name an item: the shortest one in the crate that defines it.
        # The path with the most `uses` in earlier fixtures comes first, so that a move does not repeat their checks.
        self.main_path = {
            item: min(own, key=lambda it: (-uses[it], it.split("::")[0] != item.crate.name, it.count("::"), it))
            for item, own in paths.items()
        }

    def find(self, crate: Crate, id: int | None) -> Item | None:
        """The item that a crate refers to, in the crate that defines it."""
        if id in crate.index and crate.index[id]["crate_id"] == 0:
            return Item(crate, id)
        summary = crate.paths.get(id) if id is not None else None
        return self._defined.get((summary["kind"], *summary["path"])) if summary else None

    def third_party_definitions(self) -> set[str]:
        """Where the types and traits of dependencies are defined, which is often a private module."""
        ours = {crate.name for crate in self.crates}
        return {
            "::".join(crate.paths[id]["path"])
            for crate in self.crates
            for item in crate.index.values()
            if item["crate_id"] == 0 and is_public(item) and not item["inner"].get("impl", {}).get("blanket_impl")
            for id in mentioned(item["inner"])
            if id in crate.paths and crate.paths[id]["path"][0] not in ours
        }

    def _walk(self, module: Item, path: str, parents: tuple[Item, ...]) -> Iterator[tuple[str, Item | None]]:
        for name, item in self._members(module):
            if f"{path}::{name}" == UNSTABLE_MODULE:
                continue
            yield f"{path}::{name}", item
            if item and item.kind == "module" and item not in parents:
                yield from self._walk(item, f"{path}::{name}", (*parents, module))

    def _members(self, module: Item) -> list[tuple[str, Item | None]]:
        named: list[tuple[str, Item | None]] = []
        globbed: list[tuple[str, Item | None]] = []
        for item in module.children(module.inner["variants" if module.kind == "enum" else "items"]):
            if item.kind != "use":
                named.append((item.name, item))
                continue
            target = self.find(item.crate, item.inner["id"])
            if not item.inner["is_glob"]:
                named.append((identifier(item.inner["name"]), target))
            elif target:
                globbed += self._members(target)
            else:
                raise SystemExit(f"cannot list `{item.inner['source']}::*`: pass the rustdoc JSON of its crate")
        # A name hides a glob import of the same namespace.
        taken = {(name, is_value(item)) for name, item in named}
        return named + [(name, item) for name, item in dict.fromkeys(globbed) if (name, is_value(item)) not in taken]


def export_order(export: tuple[str, Item | None]) -> tuple[str, bool]:
    return export[0], is_value(export[1])


def is_public(item: Json) -> bool:
    return item["visibility"] in ("public", "default")


def is_value(item: Item | None) -> bool:
    return item is not None and item.kind in ("function", "constant", "static")


def mentioned(value: Json) -> Iterator[int]:
    """The ids of all types and traits in a piece of JSON."""
    if isinstance(value, dict):
        if "path" in value and "id" in value:
            yield value["id"]
        value = list(value.values())
    if isinstance(value, list):
        for part in value:
            yield from mentioned(part)

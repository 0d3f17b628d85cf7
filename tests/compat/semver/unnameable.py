"""Writes expressions whose types have no public path. Callers get such values by inference, and can use their members."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from api import Item, Json
from syntax import Generics, Syntax, angled

# A value of any type. Unlike `loop {}`, it leaves the code after it to the borrow checker.
ANY = "None.unwrap()"


@dataclass(frozen=True)
class Exposure:
    """A field, parameter, result, constant or alias whose type cannot be written."""

    subject: str
    syntax: Syntax
    type: Json
    # An expression of that type.
    value: str

    def parts(self) -> Iterator[tuple[Item, list[Json], str]]:
        """Each unnameable type in it, its type arguments, and an expression of it that checks the rest of the type."""
        syntax = with_placeholders(replace(self.syntax, elided="'static"), self.type)
        whole = syntax.type(self.type)
        parameters = angled([f"{name}: 'static" for name in syntax.placeholders.values()])
        for item, path in dict(unnameable_paths(syntax, self.type)).items():
            name = syntax.placeholders[item]
            # Ids mean nothing in another crate's JSON.
            arguments = type_arguments(path) if item.crate is syntax.crate else []
            part = f"({{ fn part{parameters}(_: ({whole},)) -> {name} {{ loop {{}} }} part }})(({self.value},))"
            # The expression is used outside the item that declares its lifetimes.
            yield item, arguments, re.sub(r"'\w+", "'static", self.value if whole == name else part)


def unnameable_paths(syntax: Syntax, json: Json) -> Iterator[tuple[Item, Json]]:
    """The outermost unnameable types and traits in a piece of JSON."""
    item = isinstance(json, dict) and "path" in json and syntax.api.find(syntax.crate, json["id"])
    if item and item not in syntax.api.main_path:
        yield item, json
    elif isinstance(json, dict | list):
        for part in json.values() if isinstance(json, dict) else json:
            yield from unnameable_paths(syntax, part)


def type_arguments(path: Json) -> list[Json]:
    arguments = path["args"]["angle_bracketed"]["args"] if path["args"] else []
    return [argument["type"] for argument in arguments if "type" in argument]


def type_parameters(item: Item) -> list[Json]:
    return [{"generic": it["name"]} for it in item.inner["generics"]["params"] if "type" in it["kind"]]


def lifetimes(item: Item) -> Generics:
    names = (it["name"] for it in item.inner["generics"]["params"] if "lifetime" in it["kind"])
    return Generics(tuple(name for name in names if name != "'_"))


def with_placeholders(syntax: Syntax, json: Json) -> Syntax:
    """A syntax that writes a type parameter for each unnameable type in a piece of JSON."""
    unnameable = dict(unnameable_paths(syntax, json))
    return replace(syntax, placeholders={item: f"U{at}" for at, item in enumerate(unnameable)})


def substitute(json: Json, old: list[Json], new: list[Json]) -> Json:
    if json in old[: len(new)]:
        return new[old.index(json)]
    if isinstance(json, dict):
        return {key: substitute(value, old, new) for key, value in json.items()}
    return [substitute(value, old, new) for value in json] if isinstance(json, list) else json


def detached(value: str) -> str:
    """A value of the same type. The expression becomes unreachable, so its moves and lifetimes are not checked."""
    return f"(if true {{ {ANY} }} else {{ loop {{}}; {value} }})"


def awaited(future: str) -> str:
    """The output of a future, outside async code."""
    return f"({{ fn output<T>(_: impl Future<Output = T>) -> T {{ loop {{}} }} output }})({future})"


def receiver(value: str, type: Json) -> str:
    """Turns a value into the type of a `self` parameter, such as `&Self` or `Arc<Self>`."""
    if reference := type.get("borrowed_ref"):
        borrow = "&mut " if reference["is_mutable"] else "&"
        return f"({borrow}*Box::leak(Box::new({receiver(value, reference['type'])})))"
    if pointer := type.get("resolved_path"):
        name = pointer["path"].rpartition("::")[2]
        if module := {"Arc": "sync", "Box": "boxed", "Pin": "pin", "Rc": "rc"}.get(name):
            return f"std::{module}::{name}::new({receiver(value, type_arguments(pointer)[0])})"
    return value

"""The Rust code of the checks that need nothing but their own item."""

from dataclasses import dataclass

from api import Item
from syntax import Generics, Syntax, angled, tuple_of


@dataclass(frozen=True)
class Check:
    subject: str
    code: str
    # Rustdoc does not say whether it holds, so only the compiler can tell.
    is_guess: bool = False


def function(generics: Generics, signature: str, body: str, name: str = "_") -> str:
    return f"fn {name}{generics.declaration}{signature}{generics.where} " + (f"{{ {body} }}" if body else "{}")


def has_type(value: str, type: str) -> str:
    return f"let t = {value}; let _: {type} = t;"


def discriminants(path: str, variants: list[Item]) -> Check:
    value, equations = -1, []
    for variant in variants:
        explicit = variant.inner["discriminant"]
        value = int(explicit["value"]) if explicit else value + 1
        equations.append(f"E::{variant.name} as i128 == {value}")
    return Check(path, f"fn _() {{ use {path} as E; const _: () = assert!({' && '.join(equations)}); }}")


def implies(subject: str, generics: Generics, claim: str) -> Check:
    claimed = generics + Generics((), (claim,))
    if not generics.parameters:
        # A predicate without parameters is an error if it is false.
        return Check(subject, function(claimed, "()", ""))
    body = f"{function(claimed, '()', '', 'claim')} claim{generics.turbofish}()"
    return Check(subject, function(generics, "()", body))


def holds_for(subject: str, generics: Generics, claim: str, values: list[str]) -> Check:
    """Checks a claim whose placeholders stand for the types of `values`."""
    names = [f"U{at}" for at in range(len(values))]
    claimed = function(generics + Generics(tuple(names), (claim,)), f"(_: {tuple_of(names)})", "", "claim")
    return Check(subject, f"fn _() {{ {claimed} loop {{}}; claim({tuple_of(values)}) }}")


def associated_types(syntax: Syntax, members: list[Item]) -> tuple[str, ...]:
    types = (member for member in members if member.kind == "assoc_type" and not member.inner["generics"]["params"])
    return tuple(f"{member.name} = {syntax.type(member.inner['type'])}" for member in types)


def is_required(member: Item) -> bool:
    return not (member.inner.get("has_body") or member.inner.get("value"))


def implementation(syntax: Syntax, path: str, trait: Item, members: list[Item]) -> Check:
    """Implements a trait for a type that has only the released supertraits. Associated types are its parameters."""
    types = [member for member in members if member.kind == "assoc_type"]
    names = ["This", *(f"{member.name}Type" for member in types)]
    bounds = [("Self", trait), *((f"{member.name}Type", member) for member in types)]
    predicates = tuple(f"{name}: {syntax.bounds(item.inner['bounds'])}" for name, item in bounds)
    generics = syntax.generics(trait.inner["generics"]) + Generics(tuple(names), predicates)
    body = " ".join(definition(syntax, member) for member in members)
    block = f"impl{generics.declaration} {syntax.self_trait} for Probe{angled(names)}{generics.where} {{ {body} }}"
    return Check(path, f"fn _() {{ struct Probe{angled(names)}{tuple_of(names)}; {block} }}")


def definition(syntax: Syntax, member: Item) -> str:
    if member.kind == "assoc_type":
        generics = syntax.generics(member.inner["generics"])
        return f"type {member.name}{generics.declaration} = {member.name}Type{generics.where};"
    if member.kind == "assoc_const":
        return f"const {member.name}: {syntax.type(member.inner['type'])} = panic!();"
    inputs, output = member.inner["sig"]["inputs"], member.inner["sig"]["output"] or {"tuple": []}
    parameters = ", ".join(f"{name if name == 'self' else '_'}: {syntax.type(type)}" for name, type in inputs)
    result = syntax.type(output)
    body = "async { loop {} }" if result.startswith("impl std::future::Future") else "loop {}"
    code = function(syntax.generics(member.inner["generics"]), f"({parameters}) -> {result}", body, member.name)
    return ("async " if member.inner["header"]["is_async"] else "") + code

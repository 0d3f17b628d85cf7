"""Turns each public item into functions that compile only while the item is compatible.

A check is one line that starts with `fn _`. Values pass through a tuple, because Rust does not coerce inside one: `&String`
would otherwise pass for `&str`.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import groupby

from api import Item, Json, tagged
from syntax import Generics, Syntax, Unnameable, angled, tuple_of

# Traits that stable Rust cannot name, and `Drop`, which is not an interface.
IGNORED_TRAITS = frozenset({"Drop", "Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"})


@dataclass(frozen=True)
class Check:
    subject: str
    code: str
    # Rustdoc does not say whether it holds, so only the compiler can tell.
    is_guess: bool = False


class Checks:
    """The checks of one crate, and what could not be expressed."""

    def __init__(self, syntax: Syntax) -> None:
        self.syntax = syntax
        self.gaps: set[str] = set()
        self.all: list[Check] = []
        exports = syntax.api.exports[syntax.crate.name]
        self._add("imports", imports(path for path, _ in exports))
        for path, item in exports:
            if item:
                self._add(path, self._item(replace(syntax, crate=item.crate), path, item))
        self._implementations()

    def _add(self, subject: str, checks: Iterator[Check]) -> None:
        try:
            for check in checks:
                self.all.append(check)
        except Unnameable as error:
            self.gaps.add(f"{subject}: no public path to `{error}`")

    def _item(self, syntax: Syntax, path: str, item: Item) -> Iterator[Check]:
        if item.kind == "function":
            yield from self._function(syntax, path, item, Generics())
        elif item.kind in ("constant", "static"):
            yield constant(syntax, path, item, Generics())
        elif item.kind == "trait":
            yield from self._trait(syntax, path, item)
        elif item.kind in ("struct", "enum", "type_alias"):
            generics = syntax.generics(item.inner["generics"])
            own, main = (name + angled(generics.names) for name in (path, syntax.api.main_path[item]))
            same = syntax.type(item.inner["type"]) if item.kind == "type_alias" else main
            if same != own:
                yield Check(path, function(generics, f"(x: (*mut {own},)) -> (*mut {same},)", "x"))
            if item.kind != "type_alias":
                yield from self._shape(replace(syntax, self_type=own), path, item, generics)

    def _shape(self, syntax: Syntax, path: str, item: Item, generics: Generics) -> Iterator[Check]:
        """Matches a value against its fields or variants, and moves the fields out where that is allowed."""
        traits = (block.inner["trait"] for block in item.children(item.inner["impls"]))
        borrow = "&" if any(trait and trait["path"].endswith("Drop") for trait in traits) else ""
        variants = item.children(item.inner.get("variants", []))
        if item.kind == "struct":
            arms = [self._arm(syntax, path, item, borrow)]
        else:
            arms = [self._arm(syntax, f"{path}::{variant.name}", variant, borrow) for variant in variants]
            arms += [] if item.is_exhaustive else ["_ => {}"]
        yield Check(path, function(generics, f"(x: {borrow}{syntax.self_type})", f"match x {{ {' '.join(arms)} }}"))
        if variants and item.is_exhaustive and all(variant.inner["kind"] == "plain" for variant in variants):
            yield discriminants(path, variants)

    def _arm(self, syntax: Syntax, path: str, item: Item, borrow: str) -> str:
        kind, content = tagged(item.inner["kind"])
        ids = content if kind == "tuple" else content["fields"] if content else []
        is_open = (
            not item.is_exhaustive or None in ids or (isinstance(content, dict) and content["has_stripped_fields"])
        )
        fields = item.children([id for id in ids if id is not None])
        names = [f"f{at}" for at in range(len(fields))]
        if is_open or isinstance(content, dict):
            bindings = [f"{field.name}: {name}" for field, name in zip(fields, names, strict=True)]
            pattern = f"{path} {{ {', '.join(bindings + ['..'] * is_open)} }}"
        else:
            pattern = f"{path}({', '.join(names)})" if kind == "tuple" else path
        types = [borrow + (self._type(syntax, f"{path}.{field.name}", field.inner) or "_") for field in fields]
        return f"{pattern} => {{ {has_type(tuple_of(names), tuple_of(types))} }}" if fields else f"{pattern} => {{}}"

    def _type(self, syntax: Syntax, subject: str, type: Json) -> str | None:
        try:
            return syntax.type(type)
        except Unnameable as error:
            self.gaps.add(f"{subject}: no public path to `{error}`, so only the rest is checked")
            return None

    def _function(self, syntax: Syntax, path: str, item: Item, outer: Generics) -> Iterator[Check]:
        """Calls a function from one with the released signature."""
        own, header = syntax.generics(item.inner["generics"]), item.inner["header"]
        inputs, output = item.inner["sig"]["inputs"], item.inner["sig"]["output"] or {"tuple": []}
        generics, of_output, of_inputs = outer + own, syntax, [syntax] * len(inputs)
        if inputs and inputs[0][0] == "self" and "borrowed_ref" in inputs[0][1]:
            # The check has no receiver, so it must spell out that the result borrows from the first argument.
            lifetime = inputs[0][1]["borrowed_ref"]["lifetime"]
            generics += Generics(() if lifetime else ("'s",))
            of_output = of_inputs[0] = replace(syntax, elided=lifetime or "'s")
        types = [self._type(of, path, type) for of, (_, type) in zip(of_inputs, inputs, strict=True)]
        parameters = "(" + ", ".join(f"a{at}: {type}" for at, type in enumerate(types) if type) + ")"
        call = f"{path}{own.turbofish}({', '.join(f'a{at}' if type else 'loop {}' for at, type in enumerate(types))})"
        result = self._type(of_output, path, output)
        body = f"let r = ({call}{'.await' if header['is_async'] else ''},); "
        signature, body = (f"{parameters} -> ({result},)", body + "r") if result else (parameters, body + "loop {}")
        qualifier = "async " if header["is_async"] else "const " if header["is_const"] else ""
        yield Check(path, qualifier + function(generics, signature, body))
        if header["is_async"] or "impl_trait" in output:
            yield Check(path, function(generics, f"{parameters} -> impl Send", call), is_guess=True)

    def _members(self, syntax: Syntax, owner: str, members: list[Item], generics: Generics) -> None:
        for member in members:
            path = f"{owner}::{member.name}"
            self._add(path, self._member(syntax, path, member, generics))

    def _member(self, syntax: Syntax, path: str, member: Item, generics: Generics) -> Iterator[Check]:
        if member.kind == "function":
            yield from self._function(syntax, path, member, generics)
        elif member.kind == "assoc_const":
            yield constant(syntax, path, member, generics)

    def _trait(self, syntax: Syntax, path: str, item: Item) -> Iterator[Check]:
        """Uses a trait as a bound and as an object, and implements it with and without its provided items."""
        members = item.children(item.inner["items"])
        of_user = replace(syntax, self_type="This")
        generics = of_user.generics(item.inner["generics"])
        trait = path + angled(generics.names)
        bound = generics + Generics(("This",), (f"This: {trait}",))
        self._members(replace(of_user, self_trait=trait), f"<This as {trait}>", members, bound)
        main = syntax.api.main_path[item] + angled(generics.names)
        yield implies(path, bound, f"This: {main} + {of_user.bounds(item.inner['bounds'])}".removesuffix(" + "))
        if item.inner["is_dyn_compatible"] and all(member.kind != "assoc_type" for member in members):
            yield Check(path, function(generics, f"(_: &dyn {trait})", ""))
        required = [member for member in members if is_required(member)]
        for chosen in [required] if required == members else [required, members]:
            yield implementation(replace(syntax, self_trait=trait), path, item, chosen)

    def _implementations(self) -> None:
        crate = self.syntax.crate
        claims: defaultdict[tuple[str, Generics], list[str]] = defaultdict(list)
        for block in (Item(crate, id) for id in crate.index):
            if block.kind != "impl" or block.json["crate_id"] != 0:
                continue
            trait, members = block.inner["trait"], block.children(block.inner["items"])
            is_ignored = trait and trait["path"].rpartition("::")[2] in IGNORED_TRAITS
            if is_ignored or block.inner["blanket_impl"] or block.inner["is_negative"] or not (trait or members):
                continue
            try:
                syntax = replace(self.syntax, elided="'e")
                owner = syntax.type(block.inner["for"])
                syntax = replace(syntax, self_type=owner)
                bound = trait and syntax.path(trait, associated_types(syntax, members))
                generics = syntax.generics(block.inner["generics"])
            except Unnameable as error:
                self.gaps.add(f"{crate.name}: no public path to `{error}`, so no impl that names it is checked")
                continue
            generics += Generics(("'e",) if any(mark in f"{owner} {bound} " for mark in ("'e ", "'e,", "'e>")) else ())
            if bound:
                claims[owner, generics].append(bound)
            else:
                self._members(replace(syntax, elided=""), f"<{owner}>", members, generics)
        for (owner, generics), bounds in claims.items():
            self.all.append(implies(owner, generics, f"{owner}: {' + '.join(sorted(bounds))}"))


def function(generics: Generics, signature: str, body: str, name: str = "_") -> str:
    return f"fn {name}{generics.declaration}{signature}{generics.where} " + (f"{{ {body} }}" if body else "{}")


def has_type(value: str, type: str) -> str:
    return f"let t = {value}; let _: {type} = t;"


def imports(paths: Iterable[str]) -> Iterator[Check]:
    for module, members in groupby(sorted({path.rpartition("::") for path in paths}), key=lambda parts: parts[0]):
        yield Check(module, f"fn _() {{ use {module}::{{{', '.join(name for _, _, name in members)}}}; }}")


def constant(syntax: Syntax, path: str, item: Item, generics: Generics) -> Check:
    type = syntax.type(item.inner["type"])
    value, type = (f"&{path}", f"&{type}") if item.kind == "static" else (f"const {{ {path} }}", type)
    return Check(path, function(generics, "()", has_type(f"({value},)", f"({type},)")))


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

"""Turns each public item into functions that compile only while the item is compatible.

A check is one line that starts with `fn _`. Values pass through a tuple, because Rust does not coerce inside one: `&String`
would otherwise pass for `&str`.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace

from api import Api, Item, Json, mentioned, tagged
from syntax import Generics, Syntax, Unnameable, angled, tuple_of
from templates import (
    Check,
    associated_types,
    discriminants,
    function,
    has_type,
    holds_for,
    implementation,
    implies,
    is_required,
)
from unnameable import (
    ANY,
    Exposure,
    awaited,
    detached,
    lifetimes,
    receiver,
    substitute,
    type_arguments,
    type_parameters,
    with_placeholders,
)

# Traits that stable Rust cannot name, and `Drop`, which is not an interface.
IGNORED_TRAITS = frozenset({"Drop", "Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"})


class Checks:
    """The checks of a release, and what could not be expressed."""

    def __init__(self, api: Api, third_party: dict[str, str]) -> None:
        self.gaps: set[str] = set()
        self.all: list[Check] = []
        self._exposures: list[Exposure] = []
        # An expression for each unnameable type that callers can reach.
        self._values: dict[Item, str] = {}
        self._syntax = {crate: Syntax(api, crate, third_party) for crate in api.crates}
        for path, item in (export for exports in api.exports.values() for export in exports):
            count = len(self.all)
            if item:
                self._add(path, self._item(self._syntax[item.crate], path, item))
            if len(self.all) == count:
                self.all.append(Check(path, f"fn _() {{ use {path}; }}"))
        while self._exposures:
            # Breadth first, for the shortest expressions.
            level, self._exposures = self._exposures, []
            for exposure in sorted(level, key=lambda it: (len(it.value), it.value)):
                self._add(exposure.subject, self._exposure(exposure))
        for syntax in self._syntax.values():
            self._trait_impls(syntax)

    def _add(self, subject: str, checks: Iterator[Check]) -> None:
        try:
            for check in checks:
                self.all.append(check)
        except Unnameable as error:
            self.gaps.add(f"{subject}: no public path to `{error}`")

    def _item(self, syntax: Syntax, path: str, item: Item) -> Iterator[Check]:
        if item.kind == "function":
            yield from self._function(syntax, path, item.inner, Generics())
        elif item.kind in ("constant", "static"):
            yield self._constant(syntax, path, item, Generics())
        elif item.kind == "trait":
            yield from self._trait(syntax, path, item)
        elif item.kind in ("struct", "enum", "type_alias"):
            generics = syntax.generics(item.inner["generics"])
            own, main = (name + angled(generics.names) for name in (path, syntax.api.main_path[item]))
            is_alias = item.kind == "type_alias"
            same = self._type(syntax, path, item.inner["type"], f"None::<{own}>.unwrap()") if is_alias else main
            if same and same != own:
                yield Check(path, function(generics, f"(x: (*mut {own},)) -> (*mut {same},)", "x"))
            # The same type has the same members, but an alias would lack the constructor.
            has_constructor = item.kind == "struct" and tagged(item.inner["kind"])[0] != "plain"
            if same == own or has_constructor:
                yield from self._shape(replace(syntax, self_type=own), path, item, generics)
            if same == own:
                for block in inherent_impls(item):
                    self._inherent_impl(syntax, block)

    def _inherent_impl(self, syntax: Syntax, block: Item) -> None:
        owner = replace(syntax, elided="'e").type(block.inner["for"])
        syntax = replace(syntax, self_type=owner)
        generics = impl_generics(syntax, block, owner)
        self._members(syntax, f"<{owner}>", block.children(block.inner["items"]), generics)

    def _exposure(self, exposure: Exposure) -> Iterator[Check]:
        """Checks an unnameable type's members where it first appears, and elsewhere that it is the same type."""
        for item, arguments, value in exposure.parts():
            if item.kind not in ("struct", "enum"):
                raise Unnameable(item.name)
            if item not in self._values:
                self._values[item] = value
                yield from self._unnameable(self._syntax[item.crate], item, arguments, value)
            values = ", ".join(f"({one},)" for one in dict.fromkeys([self._values[item], value]))
            yield Check(exposure.subject, f"fn _() {{ loop {{}}; [{values}]; }}")

    def _unnameable(self, syntax: Syntax, item: Item, arguments: list[Json], value: str) -> Iterator[Check]:
        """Uses fields and methods. Callers cannot name a variant, a constructor or another associated item."""
        owner = f"{item.crate.name}::{item.name}"
        for field in item.children(field_ids(item) if item.kind == "struct" else []):
            subject, access = f"{owner}.{field.name}", f"{value}.{field.name}"
            if type := self._type(syntax, subject, substitute(field.inner, type_parameters(item), arguments), access):
                body = "loop {}; " + has_type(f"({access},)", f"({type},)")
                yield Check(subject, function(lifetimes(item), "()", body))
        for block in inherent_impls(item):
            parameters = type_arguments(block.inner["for"]["resolved_path"])
            for member in block.children(block.inner["items"]):
                if member.kind == "function" and "self" in dict(member.inner["sig"]["inputs"]):
                    method = substitute(member.inner, [{"generic": "Self"}], [block.inner["for"]])
                    method = substitute(method, parameters, arguments)
                    callee = f"{receiver(detached(value), method['sig']['inputs'][0][1])}.{member.name}"
                    yield from self._function(syntax, f"{owner}::{member.name}", method, lifetimes(block), callee)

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
        fields = item.children(field_ids(item))
        is_open = not item.is_exhaustive or len(fields) < len(field_ids(item))
        names = [f"f{at}" for at in range(len(fields))]
        if is_open or isinstance(content, dict):
            bindings = [f"{field.name}: {name}" for field, name in zip(fields, names, strict=True)]
            pattern = f"{path} {{ {', '.join(bindings + ['..'] * is_open)} }}"
        else:
            pattern = f"{path}({', '.join(names)})" if kind == "tuple" else path
        types = []
        for field in fields:
            value = f"(match {ANY} {{ {path} {{ {field.name}: f, .. }} => f, _ => loop {{}} }})"
            types.append(borrow + (self._type(syntax, f"{path}.{field.name}", field.inner, value) or "_"))
        return f"{pattern} => {{ {has_type(tuple_of(names), tuple_of(types))} }}" if fields else f"{pattern} => {{}}"

    def _type(self, syntax: Syntax, subject: str, type: Json, value: str) -> str | None:
        """Writes the type of the expression `value`. If that is impossible, leaves it to a separate check."""
        try:
            return syntax.type(type)
        except Unnameable:
            self._exposures.append(Exposure(subject, syntax, type, value))
            return None

    def _constant(self, syntax: Syntax, path: str, item: Item, generics: Generics) -> Check:
        type = self._type(syntax, path, item.inner["type"], path) or "_"
        value, type = (f"&{path}", f"&{type}") if item.kind == "static" else (f"const {{ {path} }}", type)
        return Check(path, function(generics, "()", has_type(f"({value},)", f"({type},)")))

    def _function(self, syntax: Syntax, path: str, inner: Json, outer: Generics, method: str = "") -> Iterator[Check]:
        """Calls a function from one with the released signature. `method` is `receiver.name`, in place of the path."""
        own, header = syntax.generics(inner["generics"]), inner["header"]
        inputs, output = inner["sig"]["inputs"], inner["sig"]["output"] or {"tuple": []}
        generics, of_output, of_inputs = outer + own, syntax, [syntax] * len(inputs)
        if inputs and inputs[0][0] == "self" and "borrowed_ref" in inputs[0][1]:
            # The check has no receiver, so it must spell out that the result borrows from the first argument.
            lifetime = inputs[0][1]["borrowed_ref"]["lifetime"]
            generics += Generics(() if lifetime else ("'s",))
            of_output = of_inputs[0] = replace(syntax, elided=lifetime or "'s")
        positions = range(1 if method else 0, len(inputs))

        def call_with(arguments: dict[int, str]) -> str:
            return f"{method or path}{own.turbofish}({', '.join(arguments.get(at, ANY) for at in positions)})"

        types = {}
        for at in positions:
            argument = f"({{ let a = {ANY}; {call_with({at: 'a'})}; a }})"
            if type := self._type(of_inputs[at], path, inputs[at][1], argument):
                types[at] = type
        parameters = "(" + ", ".join(f"a{at}: {type}" for at, type in types.items()) + ")"
        call = call_with({at: f"a{at}" for at in types})
        result = self._type(of_output, path, output, awaited(call_with({})) if header["is_async"] else call_with({}))
        body = f"let r = ({call}{'.await' if header['is_async'] else ''},); "
        signature, body = (f"{parameters} -> ({result},)", body + "r") if result else (parameters, body + "loop {}")
        qualifier = "async " if header["is_async"] else "const " if header["is_const"] and not method else ""
        yield Check(path, qualifier + function(generics, signature, body))
        if header["is_async"] or "impl_trait" in output:
            yield Check(path, function(generics, f"{parameters} -> impl Send", call), is_guess=True)

    def _members(self, syntax: Syntax, owner: str, members: list[Item], generics: Generics) -> None:
        for member in members:
            path = f"{owner}::{member.name}"
            self._add(path, self._member(syntax, path, member, generics))

    def _member(self, syntax: Syntax, path: str, member: Item, generics: Generics) -> Iterator[Check]:
        if member.kind == "function":
            yield from self._function(syntax, path, member.inner, generics)
        elif member.kind == "assoc_const":
            yield self._constant(syntax, path, member, generics)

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

    def _trait_impls(self, base: Syntax) -> None:
        crate = base.crate
        claims: defaultdict[tuple[str, Generics, tuple[Item, ...]], list[str]] = defaultdict(list)
        for block in (Item(crate, id) for id in crate.index):
            if block.kind != "impl" or block.json["crate_id"] != 0 or not (trait := block.inner["trait"]):
                continue
            is_ignored = trait["path"].rpartition("::")[2] in IGNORED_TRAITS
            if is_ignored or block.inner["blanket_impl"] or block.inner["is_negative"]:
                continue
            header = [block.inner["for"], trait]
            syntax = with_placeholders(replace(base, elided="'e"), header)
            is_in_function = any(id not in crate.paths and id not in crate.index for id in mentioned(header))
            if is_in_function or any(item not in self._values for item in syntax.placeholders):
                continue
            try:
                owner = syntax.type(block.inner["for"])
                syntax = replace(syntax, self_type=owner)
                bound = syntax.path(trait, associated_types(syntax, block.children(block.inner["items"])))
                if syntax.placeholders and type_parameters(block):
                    # Callers reach one instance of the type, which may not meet the impl's bounds.
                    check = self._holds(tuple(syntax.placeholders), lifetimes(block), f"{owner}: {bound}")
                    self.all.append(replace(check, is_guess=True))
                    continue
                generics = impl_generics(syntax, block, f"{owner} {bound}")
            except Unnameable as error:
                self.gaps.add(f"{crate.name}: no public path to `{error}`, so no impl that names it is checked")
                continue
            claims[owner, generics, tuple(syntax.placeholders)].append(bound)
        for (owner, generics, unnameable), bounds in claims.items():
            claim = f"{owner}: {' + '.join(sorted(bounds))}"
            self.all.append(self._holds(unnameable, generics, claim) if unnameable else implies(owner, generics, claim))

    def _holds(self, unnameable: tuple[Item, ...], generics: Generics, claim: str) -> Check:
        subject = f"{unnameable[0].crate.name}::{unnameable[0].name}"
        return holds_for(subject, generics, claim, [self._values[item] for item in unnameable])


def field_ids(item: Item) -> list[int]:
    kind, content = tagged(item.inner["kind"])
    return list(content if kind == "tuple" else content["fields"] if content else [])


def inherent_impls(item: Item) -> list[Item]:
    blocks = item.children(item.inner["impls"])
    return [block for block in blocks if not block.inner["trait"] and block.children(block.inner["items"])]


def impl_generics(syntax: Syntax, block: Item, header: str) -> Generics:
    """The generics of an impl, with `'e` if that replaces an elided lifetime in its header."""
    return syntax.generics(block.inner["generics"]) + Generics(("'e",) if re.search(r"'e\b", header) else ())

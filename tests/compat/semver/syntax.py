"""Writes the types, bounds and generics of rustdoc JSON as Rust that compiles in another crate."""

from dataclasses import dataclass, field, replace

from api import Api, Crate, Item, Json, tagged


class Unnameable(Exception):
    """No public path leads to a type or trait."""


@dataclass(frozen=True)
class Generics:
    """Parameters without their bounds, which are all predicates."""

    parameters: tuple[str, ...] = ()
    predicates: tuple[str, ...] = ()

    def __add__(self, other: "Generics") -> "Generics":
        parameters = sorted(self.parameters + other.parameters, key=lambda name: not name.startswith("'"))
        return Generics(tuple(parameters), self.predicates + other.predicates)

    @property
    def names(self) -> list[str]:
        return [name.removeprefix("const ").partition(":")[0] for name in self.parameters]

    @property
    def declaration(self) -> str:
        return angled(list(self.parameters))

    @property
    def turbofish(self) -> str:
        names = [name for name in self.names if not name.startswith("'")]
        return f"::{angled(names)}" if names else ""

    @property
    def where(self) -> str:
        return f" where {', '.join(self.predicates)}" if self.predicates else ""


@dataclass(frozen=True)
class Syntax:
    api: Api
    crate: Crate
    # Public paths of third-party items, by where they are defined.
    third_party: dict[str, str]
    self_type: str = "Self"
    # The trait that `Self::Name` refers to.
    self_trait: str = ""
    # Replaces elided lifetimes.
    elided: str = ""
    # Replace types that have no public path, with their arguments.
    placeholders: dict[Item, str] = field(default_factory=dict)

    def type(self, type: Json) -> str:
        match tagged(type):
            case "resolved_path", path:
                return self.path(path)
            case "generic", "Self":
                return self.self_type
            case "primitive", "never":
                raise Unnameable("!")
            case (("generic" | "primitive"), name):
                return str(name)
            case "tuple", parts:
                return tuple_of([self.type(part) for part in parts])
            case "slice", element:
                return f"[{self.type(element)}]"
            case "array", array:
                return f"[{self.type(array['type'])}; {array['len']}]"
            case "borrowed_ref", reference:
                lifetime = reference["lifetime"] and self.lifetime(reference["lifetime"]) or self.elided
                prefix = f"&{lifetime} " if lifetime else "&"
                return prefix + ("mut " if reference["is_mutable"] else "") + self._pointee(reference["type"])
            case "raw_pointer", pointer:
                return ("*mut " if pointer["is_mutable"] else "*const ") + self._pointee(pointer["type"])
            case "impl_trait", bounds:
                return f"impl {self.bounds(bounds)}"
            case "dyn_trait", dyn:
                outlives = [self.lifetime(dyn["lifetime"])] if dyn["lifetime"] else []
                return "dyn " + " + ".join([self._trait(bound) for bound in dyn["traits"]] + outlives)
            case "function_pointer", pointer:
                inputs = [type for _, type in pointer["sig"]["inputs"]]
                return f"{binder(pointer)}fn{self._call(inputs, pointer['sig']['output'])}"
            case "qualified_path", path:
                return self._projection(path)
        raise Unnameable(tagged(type)[0])

    def path(self, path: Json, constraints: tuple[str, ...] = ()) -> str:
        item = self.api.find(self.crate, path["id"])
        if item in self.placeholders:
            return self.placeholders[item]
        defined = "::".join(self.crate.paths.get(path["id"], {}).get("path", [path["path"]]))
        name = self.api.main_path.get(item) if item else self.third_party.get(defined)
        if not name:
            raise Unnameable(defined)
        return name + self._arguments(path["args"], constraints)

    def lifetime(self, name: str) -> str:
        return self.elided if name == "'_" and self.elided else name

    def bounds(self, bounds: list[Json]) -> str:
        return " + ".join(map(self._bound, bounds))

    def generics(self, generics: Json) -> Generics:
        parameters, predicates = [], []
        for parameter in generics["params"]:
            name = parameter["name"]
            kind, content = tagged(parameter["kind"])
            if content.get("is_synthetic") or name == "'_":
                continue
            parameters.append(f"const {name}: {self.type(content['type'])}" if kind == "const" else name)
            if bounds := " + ".join(content.get("outlives", [])) or self.bounds(content.get("bounds", [])):
                predicates.append(f"{name}: {bounds}")
        for kind, content in map(tagged, generics["where_predicates"]):
            if kind == "lifetime_predicate":
                predicates.append(f"{content['lifetime']}: {' + '.join(content['outlives'])}")
            else:
                predicates.append(f"{binder(content)}{self.type(content['type'])}: {self.bounds(content['bounds'])}")
        return Generics(tuple(parameters), tuple(predicates))

    def _pointee(self, type: Json) -> str:
        text = self.type(type)
        return f"({text})" if text.startswith(("dyn ", "impl ")) else text

    def _bound(self, bound: Json) -> str:
        kind, content = tagged(bound)
        if kind == "trait_bound":
            return ("?" if content["modifier"] == "maybe" else "") + self._trait(content)
        if kind == "outlives":
            return self.lifetime(content)
        return f"use<{', '.join(self.lifetime(tagged(captured)[1]) for captured in content)}>"

    def _trait(self, bound: Json) -> str:
        return binder(bound) + self.path(bound["trait"])

    def _call(self, inputs: list[Json], output: Json) -> str:
        # `fn(&T)` and `Fn(&T)` bind their own elided lifetimes.
        inner = replace(self, elided="")
        return f"({', '.join(map(inner.type, inputs))})" + (f" -> {inner.type(output)}" if output else "")

    def _projection(self, path: Json) -> str:
        owner, name = self.type(path["self_type"]), path["name"] + self._arguments(path["args"])
        # Rustdoc leaves the trait's name empty where the source has the short form `T::Name`.
        if path["trait"] and path["trait"]["path"]:
            return f"<{owner} as {self.path(path['trait'])}>::{name}"
        if path["self_type"] == {"generic": "Self"} and self.self_trait:
            return f"<{owner} as {self.self_trait}>::{name}"
        return f"{owner}::{name}"

    def _arguments(self, arguments: Json, constraints: tuple[str, ...] = ()) -> str:
        if not arguments:
            return angled(list(constraints))
        kind, content = tagged(arguments)
        if kind == "parenthesized":
            return self._call(content["inputs"], content["output"])
        own = [*map(self._argument, content["args"]), *map(self._constraint, content["constraints"])]
        return angled([*own, *constraints])

    def _argument(self, argument: Json) -> str:
        kind, content = tagged(argument)
        if kind == "lifetime":
            return self.lifetime(content)
        return self.type(content) if kind == "type" else str(content["expr"])

    def _constraint(self, constraint: Json) -> str:
        kind, content = tagged(constraint["binding"])
        if kind == "equality":
            return f"{constraint['name']} = {self.type(content['type'])}"
        return f"{constraint['name']}: {self.bounds(content)}"


def angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""


def tuple_of(parts: list[str]) -> str:
    return f"({', '.join(parts)}{',' if len(parts) == 1 else ''})"


def binder(owner: Json) -> str:
    names = [parameter["name"] for parameter in owner["generic_params"]]
    return f"for{angled(names)} " if names else ""

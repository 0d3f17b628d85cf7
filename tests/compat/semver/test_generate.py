"""Generates the fixture of two small crates, then plants one change at a time."""

import os
import subprocess
from pathlib import Path

import pytest

from generate import GATE, HEADER, Fixture, generate

BASE = """
mod private {
    #[derive(Clone, Debug, Default)]
    pub struct Config { pub port: u16, pub name: String }
    #[derive(PartialEq)] pub struct Unnameable { pub size: i32, spare: i32 }
    pub struct Argument<'a>(pub &'a [u8]);
    pub struct Section { pub lease: i128 }
    pub struct Nested { pub depth: isize }
    pub struct Element { pub weight: u128 }
    #[derive(Hash)] pub struct Wrapper<T>(pub T);
    #[derive(Hash)] pub struct Wrapped { pub flag: bool }
    impl<W> Wrapper<W> { pub fn get(&self) -> &W { &self.0 } }
    pub enum Mode { Fast }
    pub struct Unreachable { pub unused: u8 }
    pub(crate) type Cache<'a> = std::collections::HashMap<u8, Result<Vec<Argument<'a>>, ()>>;
    pub trait Sealed {}
    impl Argument<'_> {
        pub fn at(&self, round: usize) -> &str { loop {} }
        pub async fn nested(self: std::sync::Arc<Self>) -> Option<Nested> { None }
        pub fn merge(&mut self, other: &Self) {}
        pub fn create() {}
    }
    impl Mode { pub fn is_fast(self) -> bool { true } }
}
pub enum Setting { Unset, Set(Option<private::Section>) }
pub type Alias = private::Wrapper<private::Wrapped>;
pub const MODE: private::Mode = private::Mode::Fast;
pub fn play(cache: &mut private::Cache<'_>) {}
pub fn consume(value: private::Unnameable) {}
pub fn elements() -> impl Iterator<Item = private::Element> { [].into_iter() }
pub fn sealed(value: &dyn private::Sealed) {}
#[cfg(feature = "test-util")] #[doc(hidden)] pub mod test_util { pub fn sample() {} }
pub use private::Config;
pub struct Pair(pub u8, pub u8);
pub struct Marker;
pub struct View<'a> { pub r#continue: &'a str }
pub struct Handle { pub id: u8, secret: u8 }
#[non_exhaustive] pub struct Open { pub first: u8 }
pub enum State { Up, Down { since: u64 }, Lost(u8) }
pub enum Level { Low, High }
#[non_exhaustive] pub enum Reason { Timeout }
#[derive(Clone)] pub struct Queue<T>(Vec<T>);
pub type Id = u32;
pub const LIMIT: usize = 1;
pub static NAME: &str = "a";
pub fn parse(text: &str, radix: u32) -> Option<i64> { None }
pub fn hidden(count: u8) -> private::Unnameable { loop {} }
pub fn sorted<T: Ord>(items: Vec<T>) -> impl Iterator<Item = T> { items.into_iter() }
pub async fn flush() { let guard = 0; async {}.await; drop(guard) }
impl Handle {
    pub const ZERO: i8 = 0;
    pub const fn new() -> Self { loop {} }
    pub fn label(&self, fallback: &str) -> &str { loop {} }
    pub fn peek(&self) {}
}
impl std::str::FromStr for Handle { type Err = (); fn from_str(_: &str) -> Result<Self, Self::Err> { loop {} } }
impl From<&Pair> for u64 { fn from(_: &Pair) -> u64 { 0 } }
pub trait Sink: Send { fn put(&mut self, value: f32); fn close(&self) {} }
pub trait Source { type Item: Copy; fn next(&self) -> impl Future<Output = Self::Item>; }
"""
FACADE = """
pub use base::Config as Settings;
pub mod nested { pub use base::*; }
#[doc(hidden)] pub mod compat { pub use base::parse as read; }
"""
SOURCES = {"base": BASE, "facade": FACADE}

BREAKS = {
    "removed item": ("pub struct Marker;", ""),
    "moved item": ("pub const LIMIT: usize = 1;", "pub mod limits { pub const LIMIT: usize = 1; }"),
    "removed re-export": ("pub use base::Config as Settings;", ""),
    "re-export of a lookalike": (
        "pub use base::Config as Settings;",
        "pub struct Settings { pub port: u16, pub name: String }",
    ),
    "narrowed glob": ("pub use base::*;", "pub use base::Config;"),
    "hidden re-export of another function": ("base::parse as read", "base::hidden as read"),
    "new field": ("pub port: u16,", "pub port: u16, pub host: String,"),
    "new private field": ("pub port: u16,", "pub port: u16, host: String,"),
    "new tuple field": ("Pair(pub u8, pub u8)", "Pair(pub u8, pub u8, pub u8)"),
    "unit struct with braces": ("pub struct Marker;", "pub struct Marker {}"),
    "new field in a variant": ("since: u64", "since: u64, until: u64"),
    "non-exhaustive struct": ("pub struct Config", "#[non_exhaustive] pub struct Config"),
    "non-exhaustive enum": ("pub enum State", "#[non_exhaustive] pub enum State"),
    "non-exhaustive variant": ("Lost(u8)", "#[non_exhaustive] Lost(u8)"),
    "new variant": ("Lost(u8)", "Lost(u8), Unknown"),
    "removed variant of an open enum": ("Reason { Timeout }", "Reason { Refused }"),
    "discriminant": ("Low, High", "High, Low"),
    "field type": ("pub port: u16", "pub port: u32"),
    "field type that coerces": ("pub name: String }", "pub name: Box<String> }"),
    "field type beside private fields": ("pub id: u8", "pub id: u16"),
    "field made private": ("pub first: u8", "first: u8"),
    "new destructor": ("pub struct Marker;", "pub struct Marker; impl Drop for Config { fn drop(&mut self) {} }"),
    "alias": ("Id = u32", "Id = u64"),
    "constant type": ("LIMIT: usize", "LIMIT: u32"),
    "static type": ('NAME: &str = "a"', "NAME: char = 'a'"),
    "associated constant type": ("ZERO: i8", "ZERO: i16"),
    "parameter type": ("radix: u32", "radix: u8"),
    "parameter beside an unnameable type": ("count: u8", "count: u16"),
    "return type": ("Option<i64>", "Option<u64>"),
    "return type that coerces": ("fallback: &str) -> &str", "fallback: &str) -> &String"),
    "longer borrow": ("label(&self, fallback: &str) -> &str", "label<'a>(&'a self, fallback: &'a str) -> &'a str"),
    "tighter bound": ("T: Ord", "T: Ord + Clone"),
    "no longer const": ("const fn new", "fn new"),
    "future no longer Send": ("guard = 0", "guard = std::rc::Rc::new(0)"),
    "removed method": ("pub fn peek(&self) {}", ""),
    "mutable receiver": ("peek(&self)", "peek(&mut self)"),
    "removed Clone": ("Clone, Debug, Default", "Debug, Default"),
    "removed Debug": ("Clone, Debug, Default", "Clone, Default"),
    "removed Default": ("Clone, Debug, Default", "Clone, Debug"),
    "removed generic impl": ("#[derive(Clone)] pub struct Queue", "pub struct Queue"),
    "removed impl for a foreign type": ("impl From<&Pair> for u64 { fn from(_: &Pair) -> u64 { 0 } }", ""),
    "no longer Send": ("secret: u8", "secret: std::sync::MutexGuard<'static, u8>"),
    "no longer Sync": ("secret: u8", "secret: std::panic::AssertUnwindSafe<std::cell::Cell<u8>>"),
    "associated type": ("type Err = ()", "type Err = u8"),
    "new required method": ("fn close(&self) {}", "fn close(&self) {} fn open(&self);"),
    "removed default body": ("fn close(&self) {}", "fn close(&self);"),
    "trait method type": ("value: f32", "value: f64"),
    "new supertrait": ("Sink: Send", "Sink: Send + Sync"),
    "removed supertrait": ("Sink: Send", "Sink"),
    "no longer an object": ("fn close(&self) {}", "fn close(&self) {} fn map<T>(&self) {}"),
    "tighter associated type": ("type Item: Copy", "type Item: Copy + Ord"),
    "item behind a feature": ("fn sample", "fn example"),
    "unnameable result: field": ("size: i32", "size: i64"),
    "unnameable result: impl": ("#[derive(PartialEq)]", ""),
    "unnameable result: auto trait": ("spare: i32", "spare: *const i32"),
    "unnameable parameter: method": ("fn at", "fn result_at"),
    "unnameable parameter: signature": ("round: usize", "round: u8"),
    "unnameable parameter: receiver": ("at(&self", "at(&mut self"),
    "unnameable parameter: container": ("HashMap<u8", "HashMap<u16"),
    "unnameable parameter: another type": ("other: &Self", "other: &Nested"),
    "unnameable generic type: impl": ("#[derive(Hash)] pub struct Wrapper", "pub struct Wrapper"),
    "unnameable generic type: argument": ("flag: bool", "flag: u8"),
    "unnameable field": ("pub lease", "lease"),
    "unnameable constant": ("pub fn is_fast", "fn is_fast"),
    "unnameable item of an iterator": ("weight: u128", "weight: u8"),
    "unnameable result of an unnameable type": ("depth: isize", "depth: u8"),
}
ADDITIONS = {
    "new item": ("pub struct Marker;", "pub struct Marker; pub struct Other;"),
    "field beside private fields": ("secret: u8", "secret: u8, pub more: u8"),
    "field of an open struct": ("pub first: u8", "pub first: u8, pub second: u8"),
    "variant of an open enum": ("Reason { Timeout }", "Reason { Refused, Timeout }"),
    "provided method": ("fn close(&self) {}", "fn close(&self) {} fn open(&self) {}"),
    "move with a re-export": ("pub struct Marker;", "mod moved { pub struct Marker; } pub use moved::Marker;"),
    "renamed unnameable type": ("Argument", "Input"),
    "field of an unnameable type": ("pub lease", "pub shard: u8, pub lease"),
    "unreachable function": ("pub fn create() {}", ""),
    "unreachable type": ("pub unused: u8", ""),
}
FEATURE = '--cfg=feature="test-util"'

# A fixture and its gaps.
Release = tuple[Path, list[str]]


def command(tool: str, directory: Path, source: Path, *flags: str) -> list[str]:
    crate = source.name.partition(".")[0]
    externs = [f"--extern={name}" for name in SOURCES if crate not in (name, "base")]
    paths = [str(source), f"--crate-name={crate}", f"-L{directory}", f"--out-dir={directory}"]
    return [tool, "--edition=2024", "--crate-type=lib", "--cap-lints=allow", *paths, *externs, *flags]


def build(directory: Path, fixture: Path, change: tuple[str, str], *flags: str) -> list[str]:
    """Builds the changed crates. Returns the command that compiles the fixture against them."""
    assert change[0] in BASE + FACADE
    directory.mkdir(exist_ok=True)
    for crate, source in SOURCES.items():
        (directory / f"{crate}.rs").write_text(source.replace(*change))
        subprocess.run(command("rustc", directory, directory / f"{crate}.rs", "--emit=metadata", *flags), check=True)
    return command("rustc", directory, fixture, "--emit=metadata", "--error-format=json", *flags)


def pin(directory: Path, change: tuple[str, str]) -> Release:
    file = directory / "fixture.rs.in"
    fixture = Fixture(file, build(directory, file, change, FEATURE))
    without_features = Fixture(file, build(directory / "plain", file, change))
    flags = ["-Zunstable-options", "--output-format=json", "--document-hidden-items", "--document-private-items"]
    for crate in SOURCES:
        rustdoc = command("rustdoc", directory, directory / f"{crate}.rs", FEATURE, *flags)
        subprocess.run(rustdoc, check=True, env=os.environ | {"RUSTC_BOOTSTRAP": "1"})
    return file, generate(list(directory.glob("*.json")), fixture, without_features)[1]


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Release:
    return pin(tmp_path_factory.mktemp("release"), ("", ""))


def errors(compiler: list[str]) -> str:
    run = subprocess.run(compiler, check=False, capture_output=True, text=True)
    assert run.returncode == (1 if run.stderr else 0), run.stderr
    return run.stderr


@pytest.mark.parametrize("name", BREAKS)
def test_rejects_break(release: Release, tmp_path: Path, name: str) -> None:
    assert "fixture.rs.in:" in errors(build(tmp_path, release[0], BREAKS[name], FEATURE))


@pytest.mark.parametrize("name", ADDITIONS)
def test_accepts_addition(release: Release, tmp_path: Path, name: str) -> None:
    assert errors(build(tmp_path, release[0], ADDITIONS[name], FEATURE)) == ""


def test_rejects_move_behind_a_feature(release: Release, tmp_path: Path) -> None:
    assert errors(build(tmp_path, release[0], ("", ""))) == ""
    assert "LIMIT" in errors(build(tmp_path, release[0], ("pub const LIMIT", f"{GATE}pub const LIMIT")))


def test_later_release_has_only_new_checks(release: Release, tmp_path: Path) -> None:
    (tmp_path / "earlier.rs.in").write_text(release[0].read_text())
    file, _ = pin(tmp_path, ("pub fn peek", "pub fn poke() {} pub fn peek"))
    [_header, check] = file.read_text().splitlines()
    assert "poke" in check


def test_moved_type_is_not_checked_again(release: Release, tmp_path: Path) -> None:
    (tmp_path / "first.rs.in").write_text(release[0].read_text())
    move = ("pub enum Level { Low, High }", "pub enum Grade { Low, High } pub use Grade as Level;")
    second = pin(tmp_path, move)[0].rename(tmp_path / "second.rs.in")
    assert "Low" not in second.read_text()
    assert pin(tmp_path, move)[0].read_text() == HEADER


def test_reports_only_the_unnameable_trait(release: Release) -> None:
    assert release[1] == [f"{module}::sealed: no public path to `Sealed`" for module in ("base", "facade::nested")]

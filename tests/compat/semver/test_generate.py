"""Generates the fixture of two small crates, then plants one change at a time."""

import os
import subprocess

import pytest

from generate import Fixture, generate

BASE = """
mod private {
    #[derive(Clone, Debug, Default)]
    pub struct Config { pub port: u16, pub name: String }
    pub struct Unnameable;
}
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
}
ADDITIONS = {
    "new item": ("pub struct Marker;", "pub struct Marker; pub struct Other;"),
    "field beside private fields": ("secret: u8", "secret: u8, pub more: u8"),
    "field of an open struct": ("pub first: u8", "pub first: u8, pub second: u8"),
    "variant of an open enum": ("Reason { Timeout }", "Reason { Refused, Timeout }"),
    "provided method": ("fn close(&self) {}", "fn close(&self) {} fn open(&self) {}"),
    "move with a re-export": ("pub struct Marker;", "mod moved { pub struct Marker; } pub use moved::Marker;"),
}


def command(tool, directory, crate, *flags):
    externs = [f"--extern={name}" for name in SOURCES if name != crate and crate != "base"]
    paths = [f"{directory}/{crate}.rs", f"-L{directory}", f"--out-dir={directory}"]
    return [tool, "--edition=2024", "--crate-type=lib", "--cap-lints=allow", *paths, *externs, *flags]


def build(directory, old="", new=""):
    for crate, source in SOURCES.items():
        (directory / f"{crate}.rs").write_text(source.replace(old, new))
        subprocess.run(command("rustc", directory, crate, "--emit=metadata"), check=True)


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    directory = tmp_path_factory.mktemp("release")
    build(directory)
    for crate in SOURCES:
        flags = ["-Zunstable-options", "--output-format=json", "--document-hidden-items"]
        environment = os.environ | {"RUSTC_BOOTSTRAP": "1"}
        subprocess.run(command("rustdoc", directory, crate, *flags), check=True, env=environment)
    compiler = command("rustc", directory, "fixture", "--emit=metadata", "--error-format=json")
    _, gaps = generate(list(directory.glob("*.json")), Fixture(directory / "fixture.rs", compiler))
    return (directory / "fixture.rs").read_text(), gaps


def compile_fixture(release, directory, old, new):
    assert old in BASE + FACADE
    build(directory, old, new)
    (directory / "fixture.rs").write_text(release[0])
    return subprocess.run(
        command("rustc", directory, "fixture", "--emit=metadata"), check=False, capture_output=True, text=True
    )


@pytest.mark.parametrize("name", BREAKS)
def test_rejects_break(release, tmp_path, name):
    run = compile_fixture(release, tmp_path, *BREAKS[name])
    assert run.returncode == 1
    assert "fixture.rs:" in run.stderr


@pytest.mark.parametrize("name", ADDITIONS)
def test_accepts_addition(release, tmp_path, name):
    run = compile_fixture(release, tmp_path, *ADDITIONS[name])
    assert run.returncode == 0, run.stderr


def test_reports_only_the_unnameable_type(release):
    assert release[1]
    assert [gap for gap in release[1] if "no public path to `base::private::Unnameable`" not in gap] == []

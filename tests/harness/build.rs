//! Sets `cfg(unoptimised)`. The dev profile has no debug assertions to recognise it by.

#[allow(clippy::disallowed_methods, reason = "Cargo passes the profile in the environment")]
fn main() {
    println!("cargo::rerun-if-changed=harness/build.rs");
    println!("cargo::rustc-check-cfg=cfg(unoptimised)");
    if std::env::var("OPT_LEVEL").is_ok_and(|level| level == "0") {
        println!("cargo::rustc-cfg=unoptimised");
    }
}

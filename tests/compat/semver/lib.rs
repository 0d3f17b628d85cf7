//! Compiles only while the public Rust items of every release are intact. See `README.md`.

#![cfg(target_os = "linux")]
#![allow(
    warnings,
    unreachable_pub,
    unused,
    unused_must_use,
    clippy::all,
    clippy::pedantic,
    clippy::restriction,
    reason = "code that is only type-checked"
)]

mod release_1356868 {
    include!("releases/1356868.rs.in");
}

mod release_7011a342 {
    include!("releases/7011a342.rs.in");
}

mod release_3249269e {
    include!("releases/3249269e.rs.in");
}

mod release_60c01ef1 {
    include!("releases/60c01ef1.rs.in");
}

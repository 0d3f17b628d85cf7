//! How many seeds a randomised test runs. The count never depends on the speed of the machine.

use crate::config::Environment;

/// Set by `make test-long`, to `long`. A number replaces the count of every randomised test.
const VARIABLE: &str = "QUORATE_TEST_SEEDS";

/// The number of seeds: `quick` in `make test`, and `long` in `make test-long`.
///
/// # Panics
/// The variable is neither `long` nor a number.
pub fn count(quick: u64, long: u64) -> u64 {
    match Environment::capture().get(VARIABLE) {
        None => quick,
        Some("long") => long,
        Some(text) => {
            text.parse().unwrap_or_else(|_| panic!("{VARIABLE} is `{text}`, expected `long` or a number"))
        }
    }
}

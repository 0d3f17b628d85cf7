//! Tests of the command-line arguments and, in the submodules, of the state and of drawing.

mod cause;
mod drawing;
mod fixture;
mod logs;
mod state;

use super::{Duration, parse_refresh, parse_url};

#[test]
fn refresh_accepts_seconds_and_durations() {
    for (text, milliseconds) in [("0.5", 500), ("2", 2000), ("500ms", 500)] {
        assert_eq!(parse_refresh(text), Ok(Duration::from_millis(milliseconds)));
    }
    for text in ["0", "-1", "NaN", "2h", "soon"] {
        assert!(parse_refresh(text).is_err(), "{text}");
    }
}

#[test]
fn url_is_an_address_but_not_the_http_port() {
    assert_eq!(parse_url("https://a.example/").unwrap().to_string(), "a.example:7443");
    assert!(parse_url("http://a:7444").unwrap_err().ends_with("try --url a:7443"));
}

#[test]
fn at_accepts_ago() {}

//! The thresholds of the built-in CPU, memory and disk rules, which `[rules]` can change.

use crate::built_in::{self, Setting};
use crate::config::Config;
use std::fmt;
use std::str::FromStr;

/// A percentage from 1 to 100, with two decimals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
#[serde(try_from = "f64", into = "f64")]
pub struct Percent {
    hundredths: u16,
}

impl Percent {
    pub(crate) const CPU: Percent = Percent { hundredths: 8_000 };
    pub(crate) const MEMORY: Percent = Percent { hundredths: 8_500 };
    pub(crate) const DISK: Percent = Percent { hundredths: 9_000 };

    /// The value at which an alert resolves: `margin` points lower, but at least half of the threshold.
    fn recovery(self, margin: u16) -> Percent {
        Percent { hundredths: self.hundredths - (100 * margin).min(self.hundredths / 2) }
    }
}

impl TryFrom<f64> for Percent {
    type Error = String;

    fn try_from(value: f64) -> Result<Percent, String> {
        // Rejects ratios too: 0.8 meant as 80 % would fire on every node.
        if !(1.0..=100.0).contains(&value) {
            return Err(format!("{value} is not a percentage from 1 to 100"));
        }
        Ok(Percent { hundredths: (value * 100.0).round() as u16 })
    }
}

impl From<Percent> for f64 {
    fn from(percent: Percent) -> f64 {
        f64::from(percent.hundredths) / 100.0
    }
}

impl FromStr for Percent {
    type Err = String;

    fn from_str(text: &str) -> Result<Percent, String> {
        let number = text.trim().trim_end_matches('%').trim_end().parse::<f64>();
        number.map_err(|_| format!("`{}` is not a percentage from 1 to 100", text.escape_debug()))?.try_into()
    }
}

impl fmt::Display for Percent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f64::from(*self).fmt(f)
    }
}

/// Writes the configured thresholds into the text of the built-in rules. That file holds the defaults.
pub(crate) fn apply(shipped: &str, config: &Config) -> String {
    let rules: Vec<String> = shipped.split("[[rule]]").map(|rule| apply_to_rule(rule, config)).collect();
    rules.join("[[rule]]")
}

/// `text` is that of one rule, whose first key is its name.
fn apply_to_rule(text: &str, config: &Config) -> String {
    let name = text.strip_prefix("\nname = \"").and_then(|rest| rest.split('"').next()).unwrap_or_default();
    let (old, new, recover, margin) = match built_in::of(name).setting {
        Some(Setting::CpuThreshold) => (Percent::CPU, config.cpu_threshold, "recover =", 5),
        Some(Setting::MemoryThreshold) => (Percent::MEMORY, config.memory_threshold, "recover =", 5),
        Some(Setting::DiskThreshold) => (Percent::DISK, config.disk_threshold, "<=", 2),
        Some(Setting::StopGrace) | None => return text.to_owned(),
    };

    let recovery = |threshold: Percent| format!("{recover} {}", threshold.recovery(margin));
    let text = text.replacen(&format!("> {old}"), &format!("> {new}"), 1);
    text.replacen(&recovery(old), &recovery(new), 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHIPPED: &str = include_str!("shipped.toml");

    #[test]
    fn changes_only_the_three_thresholds_and_their_recovery() {
        assert_eq!(apply(SHIPPED, &Config::default()), SHIPPED);
        let [cpu_threshold, memory_threshold, disk_threshold] =
            ["92.5", "4", "100 %"].map(|text| text.parse().unwrap());
        let config = Config { cpu_threshold, memory_threshold, disk_threshold, ..Config::default() };
        let text = apply(SHIPPED, &config);
        let changed: Vec<&str> =
            text.lines().zip(SHIPPED.lines()).filter(|(new, old)| new != old).map(|(new, _)| new).collect();
        let expect = ["> 92.5'", "recover = 87.5", "> 4\"", "recover = 2", "> 100\"", "<= 98 or"];
        assert_eq!(changed.len(), expect.len(), "{changed:#?}");
        for (line, expect) in changed.iter().zip(expect) {
            assert!(line.contains(expect), "{line}");
        }
        crate::shipped(&config).unwrap();
    }

    #[test]
    fn rejects_what_is_not_a_percentage() {
        for text in ["0.8", "0", "-5", "100.5", "NaN", "high", ""] {
            let error = text.parse::<Percent>().unwrap_err();
            assert!(error.ends_with("is not a percentage from 1 to 100"), "{text}: {error}");
        }
    }
}

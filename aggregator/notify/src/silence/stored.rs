//! The stored form of a silence.

use super::Silence;
use crate::matcher::Matcher;
use quorate_common::model::time::WallTime;
use std::sync::Arc;

/// The `body` of a row in the table `silences`.
#[derive(serde::Serialize, serde::Deserialize)]
pub(crate) struct StoredSilence {
    id: Arc<str>,
    matchers: Vec<String>,
    from: WallTime,
    until: WallTime,
    by: Arc<str>,
    comment: Arc<str>,
    /// Absent in silences of release 0.1.0, where a severity also matched its aliases.
    #[serde(default)]
    literal_severity: bool,
}

impl From<&Silence> for StoredSilence {
    fn from(silence: &Silence) -> StoredSilence {
        let Silence { id, matchers, from, until, by, comment } = silence.clone();
        let matchers = matchers.iter().map(ToString::to_string).collect();
        StoredSilence { id, matchers, from, until, by, comment, literal_severity: true }
    }
}

impl StoredSilence {
    /// The silence, with the meaning that it had when it was stored.
    pub(crate) fn decode(self) -> Result<Silence, serde_json::Error> {
        let StoredSilence { id, matchers, from, until, by, comment, literal_severity } = self;
        let matcher = |text: &String| match Matcher::from_stored(text) {
            Some(matcher) if literal_severity => Ok(matcher),
            Some(matcher) => Ok(matcher.with_severity_aliases()),
            None => {
                Err(serde::de::Error::custom(format_args!("silence {id} has the invalid matcher {text}")))
            }
        };
        let matchers = matchers.iter().map(matcher).collect::<Result<_, serde_json::Error>>()?;
        Ok(Silence { id, matchers, from, until, by, comment })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_alerting::test_util::alert;
    use serde_json::json;

    #[test]
    fn released_silences_keep_their_meaning() {
        let matchers = [r#"severity="high""#, r#"text="a\tb""#, r#"node=~"(?x) a ""#];
        let row = json!({"id": "s", "matchers": matchers, "from": 0, "until": 1, "by": "", "comment": ""});
        let silence = serde_json::from_value::<StoredSilence>(row).unwrap().decode().unwrap();
        let mut alert = alert("a");
        alert.labels.set("severity", "error");
        alert.labels.set("text", "a\tb");
        assert!(silence.matches(&alert));
        assert_eq!(StoredSilence::from(&silence).decode().unwrap(), silence);

        let new = Silence { matchers: vec!["severity=high".parse().unwrap()], ..silence };
        assert!(!StoredSilence::from(&new).decode().unwrap().matches(&alert));
    }
}

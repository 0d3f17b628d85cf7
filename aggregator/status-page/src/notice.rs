//! Validates and applies a change to a notice. Pure.

use quorate_common::model::time::WallTime;
use quorate_identity::registry::{NoticeRow, RegistryError};

pub(crate) const INCIDENT: &str = "incident";
pub(crate) const KINDS: [&str; 3] = [INCIDENT, "maintenance", "info"];
const TITLE_CHARS_MAX: usize = 200;
const TEXT_CHARS_MAX: usize = 10_000;

/// A change to a notice. What is not set keeps its value.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct NoticeEdit {
    /// `incident`, `maintenance` or `info`. A new notice is an incident.
    pub kind: Option<String>,
    /// The heading.
    pub title: Option<String>,
    /// Plain text.
    pub text: Option<String>,
    /// Whether it is over.
    pub resolved: Option<bool>,
}

impl NoticeEdit {
    pub(crate) fn apply(self, notice: &mut NoticeRow, now: WallTime) -> Result<(), RegistryError> {
        let invalid = |field, problem: String| Err(RegistryError::Invalid { field, problem });
        let clean = |text: String| text.replace("\r\n", "\n").trim().to_owned();

        if let Some(kind) = self.kind.or_else(|| notice.kind.is_empty().then(|| INCIDENT.to_owned())) {
            notice.kind = kind.to_ascii_lowercase();
        }

        notice.title = self.title.map_or_else(|| notice.title.clone(), clean);
        notice.text = self.text.map_or_else(|| notice.text.clone(), clean);

        if let Some(is_resolved) = self.resolved {
            notice.resolved = is_resolved.then(|| notice.resolved.unwrap_or(now));
        }

        if !KINDS.contains(&&*notice.kind) {
            return invalid("kind", format!("is `{:.40}`, expected {}", notice.kind, KINDS.join(", ")));
        } else if notice.title.is_empty() {
            return invalid("title", "is missing".to_owned());
        }

        for (field, text, max) in
            [("title", &notice.title, TITLE_CHARS_MAX), ("text", &notice.text, TEXT_CHARS_MAX)]
        {
            if text.chars().count() > max {
                return invalid(field, format!("has more than {max} characters"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edit_changes_only_what_it_names() {
        let mut notice = NoticeRow::default();
        let problem = |edit: NoticeEdit, notice: &NoticeRow| {
            edit.apply(&mut notice.clone(), WallTime(1)).unwrap_err().to_string()
        };
        assert_eq!(problem(NoticeEdit::default(), &notice), "title is missing");
        let (title, text) = (Some(" Slow checkout ".into()), Some("a\r\nb".into()));
        NoticeEdit { title, text, ..NoticeEdit::default() }.apply(&mut notice, WallTime(1)).unwrap();
        for now in [2, 3] {
            NoticeEdit { resolved: Some(true), ..NoticeEdit::default() }
                .apply(&mut notice, WallTime(now))
                .unwrap();
        }
        let NoticeRow { kind, title, text, resolved, .. } = &notice;
        assert_eq!(
            (&**kind, &**title, &**text, *resolved),
            ("incident", "Slow checkout", "a\nb", Some(WallTime(2)))
        );
        assert!(
            problem(NoticeEdit { kind: Some("x".into()), ..NoticeEdit::default() }, &notice)
                .starts_with("kind is `x`")
        );
        let long = NoticeEdit { text: Some("é".repeat(10_001)), ..NoticeEdit::default() };
        assert_eq!(problem(long, &notice), "text has more than 10000 characters");
    }
}

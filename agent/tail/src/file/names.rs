//! What the name of a file says about the log that it was rotated from.

use super::content::Compression;
use std::path::Path;

/// Stands for a run of counters, dates and IDs in a [`Shape`].
const VARIABLE: &str = "#";
const CALENDAR: [&str; 19] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "Mon", "Tue", "Wed",
    "Thu", "Fri", "Sat", "Sun",
];

/// The words that the rotated files of a log have in common: `app-12-26-2026-1.log.gz` has the shape `app # log`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize, serde::Serialize)]
pub(super) struct Shape(String);

impl Shape {
    pub(crate) fn of(file: &Path, log: &str) -> Shape {
        let name = plain_name(file);
        let log = plain_name(Path::new(log));

        // A number in the log's own name distinguishes `worker-1` from `worker-2`.
        let mut own: Vec<&str> = words(&log).collect();
        let mut shape = Vec::new();
        for word in words(&name) {
            let is_own = own.iter().position(|own| *own == word).map(|at| own.remove(at)).is_some();
            let is_id =
                word.len() >= 4 && word.bytes().all(|byte| byte.is_ascii_hexdigit() || b"TZ".contains(&byte));
            if is_own {
                shape.push(word);
            } else if is_id && word.contains(|c: char| c.is_ascii_digit()) || CALENDAR.contains(&word) {
                shape.push(VARIABLE);
            } else {
                let letters = word.split(|c: char| c.is_ascii_digit());
                shape.extend(
                    letters.flat_map(|letters| [VARIABLE, letters]).skip(1).filter(|word| !word.is_empty()),
                );
            }
        }

        shape.dedup_by(|next, one| *next == VARIABLE && *one == VARIABLE);
        Shape(shape.join(" "))
    }
}

/// Whether a file has a number in its name, or the first word of a log's name.
pub(super) fn may_be_rotated(file: &Path, log: &Path) -> bool {
    let name = plain_name(file);
    let own = plain_name(log);
    name.contains(|c: char| c.is_ascii_digit()) || words(&own).next().is_some_and(|own| name.contains(own))
}

/// Whether a file has the name of a log, with a date in any order. The year tells it from an address or a process ID.
pub(super) fn is_dated(file: &Path, log: &str) -> bool {
    let name = plain_name(file);
    let own = plain_name(Path::new(log));
    let digits = |name: &str| name.bytes().filter(u8::is_ascii_digit).count();
    let has_year = |word: &str| match word.bytes().take_while(u8::is_ascii_digit).count() {
        4 => word.len() == 4 && word.starts_with("20"),
        8.. => word.starts_with("20") || word[4..].starts_with("20"),
        _ => false,
    };
    digits(&name) >= digits(&own) + 6
        && words(&name).any(has_year)
        && words(&Shape::of(file, log).0).eq(words(&own))
}

fn words(name: &str) -> impl Iterator<Item = &str> {
    name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

fn plain_name(path: &Path) -> String {
    let name = if Compression::of(path) == Compression::None { path.file_name() } else { path.file_stem() };
    name.unwrap_or_default().to_string_lossy().into_owned()
}

/// The paths that a rotated file may have had, shortest first.
pub(super) fn original_names(path: &str) -> Vec<String> {
    let (directory, name) = path.split_at(path.rfind('/').map_or(0, |at| at + 1));
    let is_compressed = Compression::of(Path::new(name)) != Compression::None;
    let plain = match name.rsplit_once('.') {
        Some((plain, _)) if is_compressed => plain,
        _ => name,
    };
    let mut names: Vec<String> = without_counter(plain).map(|stem| format!("{directory}{stem}")).collect();
    match plain.rsplit_once('.') {
        Some((stem, "old" | "bak")) => names.push(format!("{directory}{stem}")),
        Some((stem, extension)) if extension.contains(char::is_alphabetic) => {
            names.extend(without_counter(stem).map(|stem| format!("{directory}{stem}.{extension}")));
        }
        _ => {}
    }

    if is_compressed {
        names.push(format!("{directory}{plain}"));
    }
    names
}

/// The name without a final `.1` or date. `worker-1` has neither.
fn without_counter(name: &str) -> impl Iterator<Item = &str> {
    let start = name.trim_end_matches(|c: char| c.is_ascii_digit() || ".-_:T".contains(c)).len();
    (start.max(1)..name.len()).filter_map(|at| {
        let (stem, suffix) = name.split_at_checked(at)?;
        let digits = suffix.bytes().filter(u8::is_ascii_digit).count();
        let is_number = suffix.starts_with('.') && digits > 0 && digits == suffix.len() - 1;
        let is_date = digits >= 6 && [".20", "-20", "_20"].iter().any(|century| suffix.starts_with(century));
        let is_unix_time = digits == 10 && suffix.len() == 11 && suffix.starts_with(['-', '_']);
        (is_number || is_date || is_unix_time).then_some(stem)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognises_rotated_names() {
        let is_rotated =
            |name: &str| original_names(&format!("/é/{name}")).contains(&"/é/app.log".to_owned());
        for name in [
            "app.log.1",
            "app.log.12.gz",
            "app.log.zst",
            "app.log.old",
            "app.log-20260102",
            "app.log.2026-01-02_03",
            "app.1.log",
            "app-2026-01-02T03-04-05.678.log.gz",
        ] {
            assert!(is_rotated(name), "{name}");
        }
        for name in ["app.log", "app-1.log", "app2.log", "app.error.log", "app.log.lock", "app.logs.1", ".1"]
        {
            assert!(!is_rotated(name), "{name}");
        }
    }

    #[test]
    fn rotated_files_of_one_log_have_one_shape() {
        for (log, one, other, is_same) in [
            ("app.log", "app-12-31-2026-9.log", "app-01-01-2027-10.log.gz", true),
            ("latest.log", "2026-Dec-31.log.gz", "2027-Jan-01.2.log.gz", true),
            ("app.log", "old9_3fa8c1d2", "old10_0b77e9aa.zst", true),
            ("current", "20261231T235959Z", "20270101T000000Z", true),
            ("worker-1.log", "worker-1-20261231-1.gz", "worker-2-20261231-1.gz", false),
            ("w1.log", "w1-20261231.gz", "w2-20261231.gz", false),
            ("prod_server.json", "prod-2026-12-31-1.json.gz", "audit-2026-12-31-1.json.gz", false),
        ] {
            assert_eq!(Shape::of(one.as_ref(), log) == Shape::of(other.as_ref(), log), is_same, "{one}");
        }
        let names = ["app-31-12-2026-1.log.gz", "app-2.log", "app-error-31-12-2026.log"];
        assert_eq!(names.map(|name| is_dated(name.as_ref(), "/app.log")), [true, false, false]);
    }
}

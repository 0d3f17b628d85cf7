//! VictoriaMetrics' limits on labels. It answers 204 to a series beyond them, and then ignores the series or cuts its
//! labels, which merges it with others. Its `/metrics` page has the limits that it runs with.

use super::batch::Label;
use quorate_common::terminal::text::clean;
use quorate_fetch::Url;

/// No flag changes this one in 1.79, and later versions keep it as their default.
const NAME_BYTES_DEFAULT: usize = 256;
const LABELS_FLAG: &str = "maxLabelsPerTimeseries";
const NAME_FLAG: &str = "maxLabelNameLen";
const VALUE_FLAG: &str = "maxLabelValueLen";
const RELABEL_FLAGS: [&str; 2] = ["relabelConfig", "remoteWrite.relabelConfig"];
/// How much of each label a warning shows, and how many labels.
const SHOWN_CHARS_MAX: usize = 60;
const SHOWN_LABELS: [&str; 4] = ["__name__", "job", "instance", "node"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LabelLimits {
    /// Including the metric name.
    labels_max: usize,
    name_bytes_max: usize,
    value_bytes_max: usize,
    /// Whether the store reported them. Otherwise a series beyond them is still sent.
    pub are_known: bool,
}

/// The series of a round that exceed the limits.
#[derive(Debug, Default)]
pub(super) struct Excess {
    pub series: u64,
    /// The samples that were not sent.
    pub skipped: u64,
    /// Names the first series, and the flag to raise.
    pub example: String,
}

impl LabelLimits {
    /// The lowest defaults of any version.
    pub(super) const ASSUMED: LabelLimits = LabelLimits {
        labels_max: 30,
        name_bytes_max: NAME_BYTES_DEFAULT,
        value_bytes_max: 4_096,
        are_known: false,
    };

    /// The path of the metrics page, for a single server or a cluster, also below `-http.pathPrefix`.
    pub(super) fn page_path(write: &Url) -> String {
        let path = write.path();
        let end = ["/insert/", "/prometheus/api/v1/", "/api/v1/"].iter().find_map(|api| path.find(api));
        format!("{}/metrics", &path[..end.unwrap_or(0)])
    }

    /// `None` for the page of a proxy, of a vmagent without limits, or of a store that relabels before it applies them.
    pub(super) fn parse(page: &str, write: &Url) -> Option<LabelLimits> {
        let text = |name: &str| {
            let (_, rest) = page.split_once(&format!("flag{{name=\"{name}\", value=\""))?;
            Some(rest.split_once('"')?.0)
        };
        if RELABEL_FLAGS.iter().any(|name| text(name).is_some_and(|file| !file.is_empty())) {
            return None;
        }

        let flag = |name: &str| text(name)?.parse::<usize>().ok().filter(|limit| *limit > 0);
        let added = write.query_pairs().filter(|(name, _)| name == "extra_label").count();
        Some(LabelLimits {
            labels_max: flag(LABELS_FLAG)?.saturating_sub(added),
            name_bytes_max: flag(NAME_FLAG).unwrap_or(NAME_BYTES_DEFAULT),
            value_bytes_max: flag(VALUE_FLAG).unwrap_or(usize::MAX),
            are_known: true,
        })
    }

    /// Whether to send a series. Adds one that exceeds a limit to `excess`.
    pub(super) fn admits(&self, labels: &[Label<'_>], samples: usize, excess: &mut Excess) -> bool {
        let Some((flag, needed)) = self.exceeded(labels) else { return true };
        if excess.series == 0 {
            let short = |text: &str| clean(&text.chars().take(SHOWN_CHARS_MAX).collect::<String>());
            let shown = labels.iter().filter(|(name, _)| SHOWN_LABELS.contains(&&**name));
            let shown: Vec<_> = shown.map(|(name, value)| format!("{name}={}", short(value))).collect();
            excess.example = format!("{{{}}} needs -{flag}={needed}", shown.join(", "));
        }
        excess.series += 1;
        excess.skipped += if self.are_known { samples as u64 } else { 0 };
        !self.are_known
    }

    /// The flag that a series exceeds, and the value that it needs.
    fn exceeded(&self, labels: &[Label<'_>]) -> Option<(&'static str, usize)> {
        let (name, value) = labels
            .iter()
            .fold((0, 0), |(name, value), label| (label.0.len().max(name), label.1.len().max(value)));
        let sizes = [
            (LABELS_FLAG, labels.len(), self.labels_max),
            (NAME_FLAG, name, self.name_bytes_max),
            (VALUE_FLAG, value, self.value_bytes_max),
        ];
        sizes.into_iter().find(|(_, size, max)| size > max).map(|(flag, size, _)| (flag, size))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_metrics_page() {
        for (path, expect) in [
            ("/api/v1/write", "/metrics"),
            ("/vm/prometheus/api/v1/write", "/vm/metrics"),
            ("/insert/0/prometheus/api/v1/write", "/metrics"),
            ("/write", "/metrics"),
        ] {
            assert_eq!(
                LabelLimits::page_path(&format!("http://store.example{path}").parse().unwrap()),
                expect
            );
        }
    }

    #[test]
    fn only_reported_limits_hold_a_series_back() {
        let url = "http://store.example/api/v1/write?extra_label=a=b".parse().unwrap();
        let page =
            |labels| format!("flag{{name=\"{LABELS_FLAG}\", value=\"{labels}\", is_set=\"true\"}} 1\n");
        let relabelling = page(3) + "flag{name=\"relabelConfig\", value=\"drop.yml\", is_set=\"true\"} 1\n";
        assert_eq!([page(0), relabelling].map(|page| LabelLimits::parse(&page, &url)), [None, None]);
        let (known, mut excess) = (LabelLimits::parse(&page(3), &url).unwrap(), Excess::default());
        let long = "x".repeat(5_000);
        let labels: [Label<'_>; 3] = [("__name__".into(), "m\x1b"), ("a".into(), &long), ("b".into(), "1")];
        assert!(known.admits(&labels[..2], 7, &mut excess) && !known.admits(&labels, 7, &mut excess));
        assert!(LabelLimits::ASSUMED.admits(&labels, 7, &mut excess));
        assert_eq!((excess.series, excess.skipped), (2, 7));
        assert_eq!(excess.example, r"{__name__=m\u{1b}} needs -maxLabelsPerTimeseries=3");
    }
}

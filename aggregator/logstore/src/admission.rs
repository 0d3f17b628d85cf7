//! Decides which lines of a batch are stored, and describes the others as rejections and gaps. Does no I/O.

use crate::config::Config;
use crate::gaps::{Loss, merge_into};
use crate::head::{Part, copy_entries};
use crate::request::{INVALID_LABELS, LINE_TOO_LONG, Rejection, TOO_MANY_STREAMS, TOO_NEW, TOO_OLD};
use crate::streams::{ActiveStreams, Sender};
use quorate_common::model::label::{LabelError, Labels};
use quorate_common::model::time::WallTime;
use quorate_logs::{Batch, Entry, Gap, LINE_BYTES_MAX};

/// How far in the future a line may be. Loki's default is the same.
pub(crate) const FUTURE_MINUTES: i64 = 10;
/// Maximum length of a stream's labels in a message.
const SHOWN_CHARS_MAX: usize = 300;
/// A line before this time, in April 1970, has a timestamp in seconds, milliseconds or microseconds.
const WRONG_UNIT_NS: i64 = 10_000_000_000_000_000;
/// A gap has these labels with an empty value if none of its streams has them, so that queries for them get no warning.
const SOURCE_LABELS: [&str; 4] = ["container", "filename", "node", "unit"];

/// The limits at one moment.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    pub config: Config,
    pub now_ns: i64,
    /// The system time, if it is ahead of the aggregator's own clock.
    pub latest_now_ns: i64,
    /// Older lines have expired.
    pub cutoff_ns: i64,
}

#[derive(Default)]
pub(crate) struct Admitted {
    pub parts: Vec<Part>,
    pub rejected: Vec<Rejection>,
    /// One for each rejection.
    pub losses: Vec<Loss>,
}

#[derive(Clone, Copy)]
enum Cause<'a> {
    Streams(&'static str, u32),
    Old,
    New,
    Long,
    Labels(&'a LabelError),
}

/// Sets the `node` label. A different value from the sender is kept as `exported_node`.
pub(crate) fn with_node(labels: &Labels, node: &str) -> Result<Labels, LabelError> {
    let Some(own) = labels.get("node") else {
        return Labels::new(labels.iter().chain([("node", node)]));
    };
    let mut exported = "exported_node".to_owned();
    while labels.get(&exported).is_some() {
        exported.insert_str(0, "exported_");
    }
    let others = labels.iter().filter(|(name, _)| *name != "node");
    Labels::new(others.chain([("node", node)]).chain((own != node).then_some((exported.as_str(), own))))
}

/// An agent's own gap stream is exempt from the stream limits, so that losses can always be declared.
pub(crate) fn is_exempt(sender: &Sender, labels: &Labels) -> bool {
    sender.is_some() && Gap::is_stream(labels) && labels.iter().len() == 2
}

pub(crate) fn admit(batch: &Batch, sender: &Sender, limits: &Limits, active: &mut ActiveStreams) -> Admitted {
    let relabel =
        |labels: &Labels| sender.as_ref().map_or(Ok(labels.clone()), |node| with_node(labels, node));
    let relabelled: Vec<_> = batch.streams().iter().map(relabel).collect();
    let labels = relabelled.iter().zip(batch.streams());
    let labels: Vec<Labels> =
        labels.map(|(new, old)| active.intern(sender, new.as_ref().unwrap_or(old))).collect();

    let mut verdicts = vec![None; labels.len()];
    let mut admitted = Admitted::default();
    let mut parts = Vec::new();
    let newest_ns = limits.latest_now_ns.saturating_add(FUTURE_MINUTES * 60_000_000_000);
    copy_entries(&mut parts, batch, &labels, |stream, entry| {
        let cause = match &relabelled[stream] {
            Err(error) => Some(Cause::Labels(error)),
            Ok(_) if entry.at_ns < limits.cutoff_ns => Some(Cause::Old),
            Ok(_) if entry.at_ns > newest_ns => Some(Cause::New),
            Ok(_) if entry.line.len().max(entry.metadata.0.len()) > LINE_BYTES_MAX => Some(Cause::Long),
            Ok(labels) => *verdicts[stream].get_or_insert_with(|| {
                let counted = (!is_exempt(sender, labels)).then_some(labels)?;
                let (key, max) = active.admit(sender, counted, &limits.config, limits.now_ns).err()?;
                Some(Cause::Streams(key, max))
            }),
        };
        cause.inspect(|cause| admitted.reject(*cause, sender, &labels[stream], entry, limits)).is_none()
    });

    Admitted { parts, ..admitted }
}

impl Admitted {
    fn reject(
        &mut self,
        cause: Cause<'_>,
        sender: &Sender,
        labels: &Labels,
        entry: &Entry<'_>,
        limits: &Limits,
    ) {
        let reason = cause.reason();

        // A gap at a time that cannot be stored would never be seen.
        let at_ns = match cause {
            Cause::Old | Cause::New => limits.now_ns,
            _ => entry.at_ns.clamp(limits.cutoff_ns, limits.now_ns.max(limits.cutoff_ns)),
        };
        if let Some(known) = self.rejected.iter().position(|rejection| rejection.reason == reason) {
            self.rejected[known].lines += 1;
            merge_into(&mut self.losses[known].gap, at_ns, at_ns, Some(1), |name| {
                labels.get(name).or(Some(""))
            });
            return;
        }

        let message = cause.message(labels, entry, &limits.config);
        let absent = SOURCE_LABELS.into_iter().filter(|name| labels.get(name).is_none());
        let pairs = labels.iter().chain(absent.map(|name| (name, "")));
        let gap = Gap {
            cause: reason.to_owned(),
            detail: message.clone(),
            stream: pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            from_ns: at_ns,
            to_ns: at_ns,
            lines: Some(1),
        };
        self.losses.push(Loss { node: sender.clone().unwrap_or_default(), gap });
        self.rejected.push(Rejection { reason, lines: 1, message });
    }
}

impl Cause<'_> {
    fn reason(self) -> &'static str {
        match self {
            Cause::Streams(..) => TOO_MANY_STREAMS,
            Cause::Old => TOO_OLD,
            Cause::New => TOO_NEW,
            Cause::Long => LINE_TOO_LONG,
            Cause::Labels(_) => INVALID_LABELS,
        }
    }

    fn message(self, labels: &Labels, entry: &Entry<'_>, config: &Config) -> String {
        let mut stream = labels.to_string().replace(char::is_control, "\u{fffd}");
        if let Some((end, _)) = stream.char_indices().nth(SHOWN_CHARS_MAX) {
            stream.replace_range(end.., "…");
        }

        let at = WallTime(entry.at_ns);
        match self {
            Cause::Streams(key, max) => format!(
                "too many streams: {stream} exceeds the limit of {max} active streams; \
                 remove labels with many values, or raise `{key}` on the aggregator"
            ),
            Cause::Old if (1..WRONG_UNIT_NS).contains(&entry.at_ns) => format!(
                "line too old: {stream} has the timestamp {}; timestamps must be in Unix nanoseconds, not seconds \
                 or milliseconds",
                entry.at_ns
            ),
            Cause::Old => format!(
                "line too old: {stream} has a line from {at}, and `logs.retention` on the aggregator is {}",
                config.retention
            ),
            Cause::New => format!(
                "line too new: {stream} has a line from {at}, more than {FUTURE_MINUTES} minutes in the future; \
                 check the sender's clock and the time zone of its timestamps"
            ),
            Cause::Long => format!(
                "line too long: {stream} has a line or structured metadata of {} bytes, and the limit is \
                 {LINE_BYTES_MAX}",
                entry.line.len().max(entry.metadata.0.len())
            ),
            Cause::Labels(error) => {
                format!("invalid labels: the `node` label cannot be added to {stream}: {error}")
            }
        }
    }
}

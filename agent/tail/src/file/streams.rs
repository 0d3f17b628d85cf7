//! The streams of a log file, and how its records become entries.

use super::cursor::Position;
use super::inherit::Reading;
use super::settings::FileSettings;
use crate::docker::Container;
use crate::multiline::Piece;
use crate::settings::stream_labels;
use crate::sink::{Counts, Line, Sink};
use quorate_common::model::label::Labels;
use quorate_logs::Metadata;
use std::borrow::Cow;
use std::path::Path;

pub(super) struct Streams {
    /// What its streams have in common.
    pub shared: Labels,
    /// A line began with the byte order mark of UTF-16.
    pub is_utf16: bool,
    /// Standard output and standard error of a container. A file has only the first, an excluded container neither.
    outputs: [Option<Labels>; 2],
}

impl Streams {
    pub(crate) fn new(settings: &FileSettings, log: &str) -> Streams {
        let Some(excluded) = &settings.excluded_containers else {
            let shared = stream_labels(&settings.labels, &settings.name, &[("filename", log)]);
            return Streams { outputs: [Some(shared.clone()), None], shared, is_utf16: false };
        };
        let Container { name, image, service } = Container::of(Path::new(log));
        let labels = |stream| {
            stream_labels(
                &settings.labels,
                &service,
                &[("container", &name), ("image", &image), ("stream", stream)],
            )
        };
        let is_wanted = !excluded.iter().any(|pattern| pattern.matches(&name));
        Streams {
            shared: labels(""),
            is_utf16: false,
            outputs: ["stdout", "stderr"].map(|stream| is_wanted.then(|| labels(stream))),
        }
    }

    pub(crate) fn is_excluded(&self) -> bool {
        self.outputs[0].is_none()
    }

    /// A function that adds a record to the sink and returns whether there is room for more.
    pub(crate) fn emitter(
        &mut self,
        settings: &FileSettings,
        sink: &mut Sink,
        position: &mut Position,
        reading: Reading,
        counts: &mut Counts,
    ) -> impl FnMut(&Piece<'_>) -> bool {
        let mut numbers = [None; 2];
        move |piece| {
            let output = usize::from(piece.is_stderr);
            let Some(labels) = &self.outputs[output] else { return true };
            let stream = *numbers[output].get_or_insert_with(|| sink.stream(labels));
            // `from_utf8` is much faster on valid text.
            let text = str::from_utf8(&piece.text).map_or_else(
                |_| {
                    self.is_utf16 |= matches!(*piece.text, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]);
                    String::from_utf8_lossy(&piece.text)
                },
                Cow::from,
            );
            let (at_ns, level) = settings.parser.parse(&text, position.last_time.context(sink.now.wall.0));
            let at_ns = position.last_time.time_of(&text, piece.at_ns.or(at_ns), reading);
            let line = Line { text: &text, at_ns, level, metadata: Metadata::default() };
            sink.push(stream, &line, &mut position.in_private_key, counts);
            !sink.is_full()
        }
    }
}

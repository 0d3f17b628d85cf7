//! The streams of a log file, and how its records become entries.

use super::cri::pod_labels;
use super::inherit::Reading;
use super::position::Position;
use super::settings::FileSettings;
use crate::docker::Container;
use crate::multiline::{Envelope, Output, Record};
use crate::settings::stream_labels;
use crate::sink::{Counts, Line, Sink};
use quorate_common::model::label::Labels;
use quorate_logs::Metadata;
use std::path::Path;

pub(super) struct Streams {
    /// What its streams have in common.
    pub shared: Labels,
    pub envelope: Envelope,
    /// The file is evidently not in the encoding that it is read in.
    pub is_garbled: bool,
    /// Standard output and standard error of a container. A file has only the first, an excluded container neither.
    outputs: [Option<Labels>; 2],
}

impl Streams {
    pub(crate) fn new(settings: &FileSettings, position: &Position) -> Streams {
        let log = position.log.as_str();
        let envelope = position.envelope(settings);

        let container =
            settings.excluded_containers.as_ref().map(|excluded| (Container::of(Path::new(log)), excluded));
        let (service, mut own, is_wanted) = match &container {
            Some((Container { name, image, service }, excluded)) => {
                let is_wanted = !excluded.iter().any(|pattern| pattern.matches(name));
                (service, vec![("container", name.as_str()), ("image", image.as_str())], is_wanted)
            }
            None => (&settings.name, vec![("filename", log)], true),
        };

        if envelope == Envelope::Cri {
            own.extend(
                pod_labels(log).or_else(|| pod_labels(position.target.as_ref()?)).into_iter().flatten(),
            );
        }

        let labels =
            |stream| stream_labels(&settings.labels, service, &[&own[..], &[("stream", stream)]].concat());
        let outputs = match envelope {
            Envelope::None => [Some(labels("")), None],
            _ => ["stdout", "stderr"].map(|stream| is_wanted.then(|| labels(stream))),
        };
        Streams { shared: labels(""), envelope, is_garbled: false, outputs }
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
    ) -> impl FnMut(&Record<'_>) -> bool {
        let mut numbers = [None; 2];
        move |record| {
            let text = &*record.text;
            let is_stderr = record.output == Output::Stderr;
            let Some(labels) = &self.outputs[usize::from(is_stderr)] else { return true };
            let stream = *numbers[usize::from(is_stderr)].get_or_insert_with(|| sink.stream(labels));
            self.is_garbled |= record.is_malformed;

            let (own_ns, level) = settings.parser.parse(text, position.last_time.context(sink.now.wall.0));
            let at_ns =
                if settings.prefers_own_time { own_ns.or(record.at_ns) } else { record.at_ns.or(own_ns) };
            let at_ns = position.last_time.time_of(text, at_ns, reading);
            let line = Line { text, at_ns, level, metadata: Metadata::default() };

            let in_private_key =
                if is_stderr { &mut position.stderr_in_private_key } else { &mut position.in_private_key };
            sink.push(stream, &line, in_private_key, counts);
            !sink.is_full()
        }
    }
}

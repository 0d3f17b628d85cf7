//! A dashboard as it is held in memory.

use crate::model::{Model, ModelError, list};
use crate::unsupported;
use quorate_common::model::time::WallTime;
use quorate_common::tls::sha256;
use quorate_common::words;

const TAGS_MAX: usize = 50;

words! {
    /// Where a dashboard is defined.
    #[non_exhaustive]
    Source {
        /// In the program.
        BuiltIn = "built_in",
        /// In a file on the aggregator's host.
        File = "file",
        /// In the registry.
        Stored = "stored",
    }
}

/// A valid dashboard.
#[derive(Clone, Debug)]
pub struct Dashboard {
    /// The unique ID.
    pub uid: String,
    /// The title.
    pub title: String,
    /// The tags.
    pub tags: Vec<String>,
    /// Where it is defined.
    pub source: Source,
    /// A hash of the model. Unlike a counter, it is not used again after a deletion or a restore.
    pub version: String,
    /// When a stored dashboard was last changed, and by whom.
    pub changed: Option<(WallTime, String)>,
    /// The parts that the browser does not draw.
    pub unsupported: Vec<String>,
    pub(crate) model_bytes: usize,
    compressed: Vec<u8>,
}

impl Dashboard {
    /// Returns the dashboard and its model as compact JSON. May take tens of milliseconds.
    pub(crate) fn parse(
        text: &[u8],
        default_uid: &str,
        source: Source,
    ) -> Result<(Dashboard, String), ModelError> {
        let model = Model::parse(text, default_uid)?;
        let json = model.json();
        let text = model.to_text()?;
        let compressed = zstd::bulk::compress(text.as_bytes(), zstd::DEFAULT_COMPRESSION_LEVEL);
        let tags = list(&json["tags"]).iter().filter_map(|tag| Some(format!("{:.80}", tag.as_str()?)));
        let dashboard = Dashboard {
            uid: json["uid"].as_str().unwrap_or_default().to_owned(),
            title: json["title"].as_str().unwrap_or_default().trim().to_owned(),
            tags: tags.take(TAGS_MAX).collect(),
            source,
            version: short_hash(text.as_bytes()),
            changed: None,
            unsupported: unsupported::of(&model),
            model_bytes: text.len(),
            // The buffer had room for text that does not compress.
            compressed: compressed
                .map_err(|error| ModelError::Invalid(error.to_string()))?
                .as_slice()
                .to_vec(),
        };
        Ok((dashboard, text))
    }

    /// The model, as compact JSON.
    pub fn model(&self) -> std::io::Result<String> {
        String::from_utf8(zstd::bulk::decompress(&self.compressed, self.model_bytes)?)
            .map_err(std::io::Error::other)
    }
}

pub(crate) fn short_hash(bytes: &[u8]) -> String {
    sha256(bytes)[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}

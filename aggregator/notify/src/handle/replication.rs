//! Silences that are copied between shards.
//!
//! Such a silence changes in one way only: its end moves earlier. An update ends it and creates another. So copies
//! converge without versions, in any order: the earliest end wins.

use super::{Notify, NotifyError};
use crate::database::SILENCES_KEPT;
use crate::silence::Silence;
use crate::silence::stored::StoredSilence;
use quorate_common::model::time::WallTime;
use std::sync::atomic::Ordering;

impl Silence {
    /// The form in which it is sent to other shards.
    pub fn encode(&self) -> String {
        serde_json::to_string(&StoredSilence::from(self)).unwrap_or_default()
    }
}

impl Notify {
    /// Makes each later update of a silence end it and create another.
    pub fn replicate_silences(&self) {
        self.is_replicated.store(true, Ordering::Relaxed);
    }

    /// Stores those of another shard's [encoded](Silence::encode) silences that are new or end earlier.
    ///
    /// # Errors
    /// One could not be stored.
    pub async fn merge_silences(&self, encoded: &[String], now: WallTime) -> Result<(), NotifyError> {
        let oldest_ms = now.as_millis() - i64::try_from(SILENCES_KEPT.as_millis()).unwrap_or(0);
        for text in encoded {
            let _turn = self.changing.lock().await;
            match serde_json::from_str(text).and_then(StoredSilence::decode) {
                Ok(copy) => {
                    let is_news = match self.find_silence(&copy.id) {
                        Some(own) => copy.until < own.until,
                        None => copy.until.as_millis() > oldest_ms,
                    };
                    if is_news {
                        self.keep(copy, now).await?;
                    }
                }
                Err(error) => {
                    tracing::error!(class = "failure", %error, "another shard sent an invalid silence")
                }
            }
        }
        Ok(())
    }
}

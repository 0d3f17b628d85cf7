//! Runs the notification task on a simulated clock.

use super::Owner;
use futures_util::FutureExt;
use tokio::task::unconstrained;

impl Owner {
    /// Takes the place of [`Owner::run`]: does the work that is due, and waits for the disk and the receivers.
    #[doc(hidden)]
    pub async fn step(&mut self) {
        if let Some(Some(news)) = unconstrained(self.inputs.transitions.changed()).now_or_never() {
            self.news = news;
        }
        if self.settings.has_changed().is_ok_and(|has_changed| has_changed) {
            self.set();
        }
        loop {
            self.listen();
            self.turn();
            let Some(done) = self.awaited.join_next().await else { return };
            self.done(done.ok());
        }
    }
}

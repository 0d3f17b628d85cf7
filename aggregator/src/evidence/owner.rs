//! The task that looks into alerts: asks as the docket says, keeps what it hears, and tells the witness.
//!
//! It waits for nobody: nodes are asked and the disk is written beside its loop.

use super::database::Exhibits;
use super::docket::{Case, Docket, Told};
use super::inquiry::Inquiry;
use super::witness::{Lines, Witness};
use super::{Exhibit, gist};
use crate::alert::database::{Database, DatabaseError};
use crate::alert::engine::Shown;
use quorate_common::error::chain;
use quorate_common::model::cluster::Snapshot;
use quorate_common::model::node::Liveness;
use quorate_common::shutdown::Shutdown;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// How often what belongs to no alert is let go of.
const EXPIRE_EVERY: Duration = Duration::from_secs(3600);
/// How long the disk may take at the end.
const STOP_WAIT: Duration = Duration::from_secs(2);

/// What it reads.
pub struct Inputs {
    /// All alerts that are not over.
    pub shown: watch::Receiver<Arc<Shown>>,
    /// Which nodes there are, and how they are.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// Who can be asked.
    pub inquiry: Inquiry,
}

/// Which node was looked at, whether it was up, and what is known.
type Answer = (Arc<str>, bool, Option<Exhibit>);

/// Looks into alerts.
pub struct Owner {
    inputs: Inputs,
    exhibits: Exhibits,
    docket: Docket,
    lines: watch::Sender<Lines>,
    asked: JoinSet<Answer>,
    writes: JoinSet<Result<(), DatabaseError>>,
}

/// Goes on where the run before ended: the witness for pages, and the owner that is to be run.
///
/// # Errors
/// A disk that fails, and rows that are not ours.
pub async fn open(database: Database, inputs: Inputs) -> Result<(Witness, Owner), DatabaseError> {
    let exhibits = Exhibits::new(database);
    let known = exhibits.told().await?;
    let docket = Docket::new(known.iter().map(|(case, _)| case.clone()));
    let (lines, told) = watch::channel(Lines::new());
    let (asked, writes) = (JoinSet::new(), JoinSet::new());
    let owner = Owner { inputs, exhibits, docket, lines, asked, writes };
    owner.tell(&known);
    Ok((Witness { lines: told, clock: owner.inputs.inquiry.clock.clone() }, owner))
}

impl Owner {
    /// Looks into alerts until asked to stop.
    pub async fn run(mut self, shutdown: Shutdown) {
        let mut hour = tokio::time::interval(EXPIRE_EVERY);
        self.inputs.shown.mark_changed();
        loop {
            tokio::select! {
                () = shutdown.asked() => break,
                Ok(()) = self.inputs.shown.changed() => self.look(),
                Some(Ok(answer)) = self.asked.join_next() => self.take(answer),
                Some(written) = self.writes.join_next() => complain(written.unwrap_or(Ok(()))),
                _ = hour.tick() => {
                    let (exhibits, now) = (self.exhibits.clone(), self.inputs.inquiry.clock.now().wall);
                    self.writes.spawn(async move { exhibits.expire(now).await });
                }
            }
            self.ask();
        }
        let finish = async {
            while let Some(written) = self.writes.join_next().await {
                complain(written.unwrap_or(Ok(())));
            }
        };
        // What a disk does not take now is asked of nobody again.
        drop(tokio::time::timeout(STOP_WAIT, finish).await);
    }

    fn look(&mut self) {
        let shown = self.inputs.shown.borrow_and_update().clone();
        self.lines.send_if_modified(|lines| {
            lines.retain(|id, _| shown.get(id).is_some());
            false
        });
        let snapshot = self.inputs.snapshots.borrow().clone();
        let is_up = |name: &str| snapshot.node(name).is_some_and(|node| node.liveness == Liveness::Up);
        let shared = self.docket.look(&shown.alerts, is_up, self.inputs.inquiry.clock.now().boot);
        if !shared.is_empty() {
            self.tell(&shared);
            let exhibits = self.exhibits.clone();
            let shared: Vec<_> = shared.into_iter().filter(|(_, told)| !told.key.is_empty()).collect();
            self.writes.spawn(async move { exhibits.link(&shared).await });
        }
    }

    fn ask(&mut self) {
        let nodes = self.docket.ask();
        let snapshot = self.inputs.snapshots.borrow().clone();
        for name in nodes {
            let (inquiry, node) = (self.inputs.inquiry.clone(), snapshot.node(&name).cloned());
            self.asked.spawn(async move {
                let Some(node) = node else { return (name, false, None) };
                let looked = inquiry.look(&node).await;
                let failed = |error| tracing::warn!(class = "failure", %error, "an alert has no evidence");
                (name, node.liveness == Liveness::Up, looked.map_err(failed).ok())
            });
        }
    }

    fn take(&mut self, (node, was_up, exhibit): Answer) {
        let key = exhibit.as_ref().map(|exhibit| format!("{node}/{}", exhibit.at.as_millis()));
        let lines = exhibit.as_ref().map(|exhibit| gist::lines(exhibit).join("\n"));
        let (key, lines) = (key.unwrap_or_default().into(), lines.unwrap_or_default().into());
        let told = Told { key, lines, was_up };
        let cases = self.docket.answered(&node, &told, self.inputs.inquiry.clock.now().boot);
        let links: Vec<(Case, Told)> = cases.iter().map(|case| (case.clone(), told.clone())).collect();
        self.tell(&links);
        if let Some(exhibit) = exhibit {
            let exhibits = self.exhibits.clone();
            self.writes.spawn(async move { exhibits.keep(&told, &exhibit, &cases).await });
        }
    }

    fn tell(&self, links: &[(Case, Told)]) {
        self.lines.send_modify(|lines| {
            for (case, told) in links {
                let known = lines.get(&case.alert).map(|(occasion, _)| *occasion);
                // An alert may fire before the question is answered that was asked when it began.
                if known.is_none_or(|known| known <= case.occasion) {
                    lines.insert(case.alert.clone(), (case.occasion, told.clone()));
                }
            }
        });
    }
}

fn complain(written: Result<(), DatabaseError>) {
    if let Err(error) = written {
        tracing::error!(class = "failure", error = chain(&error), "evidence of an alert is not kept");
    }
}

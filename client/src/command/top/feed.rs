//! Fetches the lines of a feed: the newest stored ones and then, when live, each new one.
//!
//! Under a flood it drops the live tail and fetches the newest page once a second, so the screen stays current and the
//! work is bounded. Scrolling back fetches the lines in between.

use super::lines::{Feed, FeedEvent, PAGE_LINES};
use crate::conn::{CallError, Connection, LogQuery, LogTail};
use crate::logs::{CLOCK_SKEW_MAX, Seen};
use crate::view::{LogPage, Stamp};
use quorate_common::clock::{Clock, SystemClock};
use std::pin::pin;
use std::time::Duration;
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// New lines are collected for this long, so that they share one frame.
const BATCH_TIME: Duration = Duration::from_millis(300);
/// A larger batch is a flood.
const BATCH_LINES_MAX: usize = 1000;
const FLOOD_PAUSE: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_secs(3);
/// Only the lines of the first page can arrive twice, and they do so at once.
const SEEN_LINES_MAX: usize = 5000;

/// A running feed, which stops when dropped.
pub(crate) struct FeedTask {
    pub feed: Feed,
    pub events: Receiver<FeedEvent>,
    _task: JoinSet<()>,
}

impl FeedTask {
    /// `now` is the aggregator's time.
    pub(crate) fn start(conn: Connection, feed: Feed, now: Stamp) -> FeedTask {
        let (sender, events) = mpsc::channel(1);
        let mut task = JoinSet::new();
        task.spawn(run(conn, feed.clone(), now, sender));
        FeedTask { feed, events, _task: task }
    }
}

async fn run(conn: Connection, feed: Feed, started: Stamp, events: Sender<FeedEvent>) {
    let boot = SystemClock.now().boot;
    loop {
        let now = started.after(SystemClock.now().boot.since(boot));
        match fetch(&conn, &feed, now, &events).await {
            Ok(()) if feed.at.is_some() => return,
            Ok(()) => sleep(FLOOD_PAUSE).await,
            Err(error) => {
                let too_old = || "this aggregator is too old to have logs".to_owned();
                let text = if error.is_unimplemented() { too_old() } else { error.to_string() };
                events.send(FeedEvent::Failed(text)).await.ok();
                if !error.is_passing() {
                    return;
                }
                sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// When live, returns once the tail ends or floods.
async fn fetch(
    conn: &Connection,
    feed: &Feed,
    now: Stamp,
    events: &Sender<FeedEvent>,
) -> Result<(), CallError> {
    let start = feed.at.unwrap_or(now).before(feed.range);

    // The time shown is a whole second, and includes its lines.
    let end = feed.at.map_or(now.after(CLOCK_SKEW_MAX), |at| at.after(Duration::from_secs(1)));
    let tail = if feed.at.is_none() { Some(conn.tail_logs(&feed.query, start).await?) } else { None };
    let query =
        LogQuery { query: feed.query.clone(), range: start..end, limit: Some(PAGE_LINES), step: None };
    let mut stored = conn.logs(query).await?;
    let mut seen = Seen::new(start, SEEN_LINES_MAX);
    stored.lines.retain(|line| seen.queried(line));
    events.send(FeedEvent::Stored(stored)).await.ok();

    let Some(mut tail) = tail else { return Ok(()) };
    while let Some(mut batch) = next_batch(&mut tail).await? {
        batch.lines.retain(|line| seen.tailed(line));
        events.send(FeedEvent::New(batch)).await.ok();
    }
    Ok(())
}

/// `None` if the tail ended or floods.
async fn next_batch(tail: &mut LogTail) -> Result<Option<LogPage>, CallError> {
    let Some(mut batch) = tail.next().await? else { return Ok(None) };
    let mut due = pin!(sleep(BATCH_TIME));
    while !batch.is_incomplete && batch.lines.len() <= BATCH_LINES_MAX {
        tokio::select! {
            () = &mut due => return Ok(Some(batch)),
            page = tail.next() => match page? {
                Some(page) => batch.extend(page),
                None => break,
            },
        }
    }
    Ok(None)
}

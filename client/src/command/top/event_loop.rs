//! Feeds keys, ticks and responses to the state, starts its requests and redraws. It never waits for a request.

use super::client::{self, LinkEvent};
use super::draw::{self, Theme};
use super::feed::FeedTask;
use super::keys::Key;
use super::lines::FeedEvent;
use super::request::{Request, Slot};
use super::state::{Input, State};
use super::terminal::{self, Screen, TerminalEvent};
use crate::config::Targets;
use crate::conn::Connection;
use anyhow::Context;
use futures_util::future::{AbortHandle, Abortable, LocalBoxFuture, abortable};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use quorate_common::clock::{Clock, SystemClock};
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval, sleep};

/// A change is drawn after this delay, so that a tick and the responses to its requests share one frame.
const FRAME_DELAY: Duration = Duration::from_millis(80);
/// The watch waits while this many of its messages are queued.
const LINK_EVENTS_MAX: usize = 16;

/// The requests in flight.
#[derive(Default)]
struct Calls {
    conn: Option<Connection>,
    running: FuturesUnordered<Abortable<LocalBoxFuture<'static, Input>>>,
    by_slot: BTreeMap<Slot, AbortHandle>,
    feed: Option<FeedTask>,
}

/// Runs until the user quits, a signal ends the program or an error is permanent.
pub(crate) async fn run(mut state: State, target: &Targets, theme: &Theme) -> anyhow::Result<()> {
    let [terminate, hangup, interrupt, quit, resume] =
        [Signal::TERM, Signal::HUP, Signal::INT, Signal::QUIT, Signal::CONT]
            .map(|it| signal(SignalKind::from_raw(it.as_raw())));
    let mut terminate = terminate?;
    let mut hangup = hangup?;
    let mut interrupt = interrupt?;
    let mut quit = quit?;
    let mut resume = resume?;

    let mut screen = Screen::open().context("failed to set up the terminal")?;
    let mut keys = terminal::events()?;
    let (sender, mut link) = mpsc::channel(LINK_EVENTS_MAX);
    let mut connection = pin!(client::follow(target, sender));
    let mut ticks = interval(tick_period(state.options.refresh));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);

    let mut calls = Calls::default();
    let mut frame_due = pin!(sleep(FRAME_DELAY));
    let mut is_dirty = false;
    let mut has_drawn = false;
    while !state.should_quit {
        // No input means that only the screen needs attention.
        let input = tokio::select! {
            error = &mut connection => return Err(error),
            _ = terminate.recv() => break,
            _ = hangup.recv() => break,
            _ = interrupt.recv() => break,
            _ = quit.recv() => break,
            _ = resume.recv() => screen.enter().map(|()| Some(Input::Tick))?,
            event = keys.recv() => match event {
                None => break,
                Some(TerminalEvent::Resized) => None,
                Some(TerminalEvent::Key(Key::Ctrl('z'))) => screen.suspend().map(|()| Some(Input::Tick))?,
                Some(TerminalEvent::Key(Key::Ctrl('l'))) => screen.enter().map(|()| None)?,
                Some(TerminalEvent::Key(key)) => Some(Input::Key(key)),
            },
            Some(event) = link.recv() => Some(calls.link_changed(event)),
            Some(response) = calls.running.next() => match response {
                Ok(input) => Some(input),
                Err(_replaced) => continue,
            },
            Some(event) = next_lines(&mut calls.feed) => Some(Input::Logs(event)),
            _ = ticks.tick() => Some(Input::Tick),
            () = &mut frame_due, if is_dirty => None,
        };

        let is_key = matches!(input, Some(Input::Key(_)));
        let is_urgent = input.is_none() || is_key && keys.is_empty();

        if let Some(input) = input {
            for request in state.update(input, SystemClock.now()) {
                calls.start(request);
            }
            calls.update_feed(&state);
        }

        if is_urgent {
            is_dirty = false;
            if has_drawn || is_key || state.is_ready() {
                screen
                    .draw(|frame| (state.ui.scroll, state.ui.log_page) = draw::draw(frame, &state, theme))?;
                has_drawn = true;
            }
        } else if !is_dirty {
            is_dirty = true;
            frame_due.set(sleep(FRAME_DELAY));
        }
    }
    Ok(())
}

/// At most a second, for the clock and the heartbeat, and a whole fraction of the refresh interval.
fn tick_period(refresh: Duration) -> Duration {
    refresh.div_f64(refresh.as_secs_f64().ceil())
}

async fn next_lines(task: &mut Option<FeedTask>) -> Option<FeedEvent> {
    task.as_mut()?.events.recv().await
}

impl Calls {
    /// Starts, replaces or stops the feed of log lines.
    fn update_feed(&mut self, state: &State) {
        let wanted = state.wanted_feed();
        if wanted != self.feed.as_ref().map(|task| &task.feed) {
            let both = self.conn.clone().zip(wanted.cloned());
            self.feed = both.map(|(conn, feed)| FeedTask::start(conn, feed, state.clock()));
        }
    }

    fn start(&mut self, request: Request) {
        let Some(conn) = self.conn.clone() else { return };
        let slot = request.slot;
        let call = async move {
            let result = client::perform(&conn, request.call.clone()).await;
            Input::Response(request, result.map_err(|error| error.to_string()))
        };
        let (call, handle) = abortable(call.boxed_local());
        self.running.push(call);

        if slot != Slot::Action
            && let Some(replaced) = self.by_slot.insert(slot, handle)
        {
            replaced.abort();
        }
    }

    fn link_changed(&mut self, event: LinkEvent) -> Input {
        match event {
            LinkEvent::Opened(conn) => {
                self.conn = Some(conn);
                Input::Connected
            }
            LinkEvent::Message(event) => Input::Watch(event),
            LinkEvent::Closed(reason) => {
                self.conn = None;
                Input::Disconnected(reason)
            }
        }
    }
}

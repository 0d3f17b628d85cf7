//! Owns the terminal: raw mode, the alternate screen and key input. Dropping it, or a panic, restores the terminal.

use super::keys::Key;
use quorate_common::config::Environment;
use ratatui::Frame;
use ratatui::backend::CrosstermBackend;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
use ratatui::crossterm::terminal::{self, Clear, ClearType, EnterAlternateScreen, LeaveAlternateScreen};
use ratatui::crossterm::{cursor, execute, style};
use rustix::process::{Signal, kill_current_process_group};
use std::io::{self, BufWriter, IsTerminal, Stdout};
use std::mem::ManuallyDrop;
use tokio::sync::mpsc;

/// The reading thread waits while this many events are queued.
const EVENTS_MAX: usize = 256;

/// The terminal in full-screen mode.
pub(crate) struct Screen {
    // ratatui's destructor prints to stderr if the terminal has hung up, and that panics.
    terminal: ManuallyDrop<ratatui::Terminal<CrosstermBackend<BufWriter<Stdout>>>>,
}

/// Input from the terminal.
#[derive(Debug)]
pub(crate) enum TerminalEvent {
    Key(Key),
    Resized,
}

/// Fails unless input and output are a terminal that can move its cursor.
pub(crate) fn require() -> anyhow::Result<()> {
    let is_dumb = Environment::capture().get("TERM") == Some("dumb");
    anyhow::ensure!(
        io::stdin().is_terminal() && io::stdout().is_terminal() && !is_dumb,
        "top needs a terminal: use `ssh -t` for a remote one, or `quorate status` and `quorate watch` in scripts"
    );
    Ok(())
}

/// Reads the terminal on a thread. The channel closes when the terminal does.
pub(crate) fn events() -> io::Result<mpsc::Receiver<TerminalEvent>> {
    let (sender, receiver) = mpsc::channel(EVENTS_MAX);
    std::thread::Builder::new().name("keys".into()).spawn(move || {
        while let Ok(event) = event::read() {
            if translate(&event).is_some_and(|event| sender.blocking_send(event).is_err()) {
                break;
            }
        }
    })?;
    Ok(receiver)
}

impl Screen {
    pub(crate) fn open() -> io::Result<Screen> {
        let report = std::panic::take_hook();
        // Restore first, or the message would vanish with the alternate screen.
        std::panic::set_hook(Box::new(move |panic| {
            leave();
            report(panic);
        }));
        // The theme has already applied NO_COLOR, which `--color always` overrides.
        style::force_color_output(true);
        let terminal = ratatui::Terminal::new(CrosstermBackend::new(BufWriter::new(io::stdout())))?;
        let mut screen = Screen { terminal: ManuallyDrop::new(terminal) };
        screen.enter()?;
        Ok(screen)
    }

    pub(crate) fn draw(&mut self, draw: impl FnOnce(&mut Frame)) -> io::Result<()> {
        self.terminal.draw(draw).map(drop)
    }

    /// Takes over the terminal, or takes it back, so that the next frame is drawn in full.
    pub(crate) fn enter(&mut self) -> io::Result<()> {
        // crossterm skips enabling if it believes that raw mode is on, but a shell may have reset it.
        terminal::disable_raw_mode()?;
        terminal::enable_raw_mode()?;
        execute!(io::stdout(), EnterAlternateScreen, Clear(ClearType::All), cursor::Hide)?;
        self.terminal.swap_buffers();
        Ok(())
    }

    /// Stops the job, as Ctrl+Z does outside raw mode, and returns when it is continued.
    pub(crate) fn suspend(&mut self) -> io::Result<()> {
        leave();
        kill_current_process_group(Signal::TSTP)?;
        self.enter()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        leave();
    }
}

/// Errors are ignored, because the terminal may be gone.
fn leave() {
    if terminal::is_raw_mode_enabled().unwrap_or(true) {
        terminal::disable_raw_mode().ok();
        execute!(io::stdout(), style::ResetColor, LeaveAlternateScreen, cursor::Show).ok();
    }
}

fn translate(event: &Event) -> Option<TerminalEvent> {
    match event {
        Event::Resize(..) => Some(TerminalEvent::Resized),
        Event::Key(key) if key.kind != KeyEventKind::Release => Some(TerminalEvent::Key(match key.code {
            KeyCode::Char(c) if key.modifiers.contains(KeyModifiers::CONTROL) => Key::Ctrl(c),
            code => Key::Plain(code),
        })),
        _ => None,
    }
}

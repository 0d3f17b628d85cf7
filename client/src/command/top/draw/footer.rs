//! The footer: a prompt, a notice, or the keys that work at the moment.

use super::canvas::Canvas;
use super::header::clip;
use super::{Theme, bold, dim, short};
use crate::command::top::request::Action;
use crate::command::top::state::{Overlay, Prompt, Purpose, State, View};
use crate::text::{Style, Text};
use ratatui::layout::{Margin, Rect};

pub(crate) fn draw(canvas: &mut Canvas, area: Rect, state: &State) {
    let row = area.inner(Margin::new(1, 0));
    let theme = canvas.theme;
    if let Some(notice) = &state.ui.notice {
        let style = if notice.is_error { Style::Bad } else { Style::Good };
        return canvas.put(row, &theme.status(style, &notice.text));
    }

    if let Some(prompt) = &state.ui.prompt {
        return draw_prompt(canvas, row, prompt, state.view);
    }

    let runtime = short(state.now.boot.since(state.started));
    let refresh = state.options.refresh.as_secs_f64();
    let times = dim(format!("Runtime: {runtime}  Refresh: {refresh}s"));
    canvas.put_right(row, &times);

    let hint = |(key, action): (&str, &str)| bold(key).then(dim(format!(" {action}  ")));
    let last = hint(("?", "help")).then(hint(("q", "quit")));
    let room = usize::from(row.width).saturating_sub(times.width() + last.width());
    let mut line = Text::new();
    for hint in keys(state, theme).into_iter().map(hint) {
        if line.width() + hint.width() <= room {
            line = line.then(hint);
        }
    }

    canvas.put(row, &line.then(last));
}

/// Most important first, because a narrow terminal drops the last.
fn keys(state: &State, theme: &Theme) -> Vec<(&'static str, &'static str)> {
    let up_down = theme.pick("↑↓", "j/k");
    let actions = [(Action::Acknowledge, ("a", "ack")), (Action::Resolve, ("x", "resolve"))];
    let is_offered = |action| state.view == View::Alerts && state.refusal(action).is_none();
    let actions = actions.into_iter().filter(|(action, _)| is_offered(*action)).map(|(_, hint)| hint);
    let scrolling = [("Esc", "back"), (up_down, "scroll")];
    let own = match (state.ui.overlay, state.view) {
        (Some(Overlay::Help), _) => return scrolling.to_vec(),
        (Some(Overlay::Detail), _) => return actions.chain(scrolling).collect(),
        (_, View::Dashboard) => vec![(up_down, "node"), (theme.pick("←→", "h/l"), "chart"), ("v", "logs")],
        (_, View::Cluster) => vec![("Enter", "open"), ("s", "sort"), ("v", "logs")],
        (_, View::Processes) => vec![("s", "sort"), ("S", "reverse")],
        (_, View::Services) => vec![("Enter", "details"), ("s", "sort")],
        (_, View::Alerts) => {
            actions.chain([("Enter", "details"), ("v", "logs"), ("A", "clear resolved")]).collect()
        }
        (_, View::Logs) => {
            let pause = ("Space", if state.ui.log_end.is_some() { "follow" } else { "pause" });
            return vec![
                ("/", "search"),
                ("f", "level"),
                pause,
                (up_down, "scroll"),
                ("[ ]", "time"),
                ("Tab", "view"),
            ];
        }
    };

    [own, vec![("/", "search"), ("[ ]", "time"), ("Tab", "view"), ("R", "refresh")]].concat()
}

fn draw_prompt(canvas: &mut Canvas, row: Rect, prompt: &Prompt, view: View) {
    let label = match &prompt.purpose {
        Purpose::Search if view == View::Logs => "Search (text or LogQL): ".to_owned(),
        Purpose::Search => "Search: ".to_owned(),
        Purpose::Time => "Go to (2h ago, 2026-11-20T19:06:00Z, now): ".to_owned(),
        Purpose::Act { action, title, .. } => {
            let verb = if *action == Action::Acknowledge { "Acknowledge" } else { "Resolve" };
            format!("{verb} {}? Message (optional): ", clip(title, usize::from(row.width) / 3, canvas.theme))
        }
    };
    let label = bold(label);
    let help = dim("Enter confirms, Esc cancels");

    // The end of a long text stays visible.
    let room = usize::from(row.width).saturating_sub(label.width() + 1);
    let mut tails = prompt.text.char_indices().map(|(start, _)| Text::plain(&prompt.text[start..]));
    let line = label.then(tails.find(|tail| tail.width() <= room).unwrap_or_default());
    if line.width() + help.width() + 2 < row.width.into() {
        canvas.put_right(row, &help);
    }

    canvas.put(row, &line);
    canvas.select(Rect { x: row.x + (line.width() as u16).min(row.width - 1), width: 1, ..row });
}

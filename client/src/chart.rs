//! Time-series line charts in text: braille dots on Unicode terminals, asterisks otherwise.
//!
//! ```text
//!   1.25 ┤ ⢀⡠⠤⡀      ⡠      missing values are left blank
//!      0 ┤⠔⠁  ⠈      ⠁
//!        └────────────────
//!         12:00:00   13:00:00
//! ```

use crate::quantity::figure;
use crate::text::{Style, Text};
use crate::view::Stamp;
use std::time::Duration;
use unicode_width::UnicodeWidthStr;

/// Dots of a cell, across and down.
const DOTS: (usize, usize) = (2, 4);
/// Minimum useful plot width.
const WIDTH_MIN: usize = 20;
const DAY: Duration = Duration::from_secs(86_400);

/// A chart's time range and size.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Frame {
    /// Start of the time range.
    pub start: Stamp,
    /// End of the time range.
    pub end: Stamp,
    /// Expected interval between points. Points more than 1.5 steps apart are not connected.
    pub step: Duration,
    /// Columns, axis and labels included.
    pub width: usize,
    /// Rows of the plot.
    pub height: usize,
    /// Whether braille may be used.
    pub unicode: bool,
}

/// Draws the finite values. Points must be in time order.
pub(crate) fn draw(points: &[(Stamp, f64)], frame: Frame) -> Vec<Text> {
    let points: Vec<_> = points.iter().copied().filter(|(_, value)| value.is_finite()).collect();
    let low = points.iter().map(|(_, value)| *value).fold(f64::INFINITY, f64::min);
    let high = points.iter().map(|(_, value)| *value).fold(f64::NEG_INFINITY, f64::max);

    if points.is_empty() {
        return vec![Text::new().with(Style::Dim, "no values")];
    }

    let labels = labels(low, high, frame.height);
    let margin = labels.iter().map(|label| label.width()).max().unwrap_or(0);
    let columns = frame.width.saturating_sub(margin + 3).max(WIDTH_MIN);
    let mut canvas = Canvas::new(columns, frame.height);
    canvas.plot(&points, low, high, frame);

    let (tick, corner, line) = if frame.unicode { ("┤", "└", "─") } else { ("|", "+", "-") };
    let mut lines: Vec<Text> = labels
        .iter()
        .zip(canvas.rows(frame.unicode))
        .map(|(label, row)| {
            Text::new()
                .with(Style::Dim, format!("{label:>margin$} {tick}"))
                .with(Style::Plain, row.trim_end())
        })
        .collect();
    lines.push(Text::new().with(Style::Dim, format!("{:margin$} {corner}{}", "", line.repeat(columns))));

    let times = times(frame.start, frame.end, columns);
    lines.push(Text::new().with(Style::Dim, format!("{:margin$}  {times}", "")));
    lines
}

/// Y-axis labels by row: the maximum and minimum, or a constant value in the middle.
fn labels(low: f64, high: f64, height: usize) -> Vec<String> {
    let mut labels = vec![String::new(); height];
    let ends = if low < high { [(0, high), (height.saturating_sub(1), low)] } else { [(height / 2, low); 2] };
    for (row, value) in ends {
        if let Some(label) = labels.get_mut(row) {
            *label = figure(value);
        }
    }
    labels
}

/// X-axis labels: the start, the end, and the midpoint if it fits.
fn times(start: Stamp, end: Stamp, columns: usize) -> String {
    let span = Duration::from_nanos(end.0.0.saturating_sub(start.0.0).max(0).cast_unsigned());
    let shown = |stamp: Stamp| {
        let text = stamp.to_string();
        // `2026-11-20T19:06:05.000Z`: the time of day, or the day and the minute.
        let part = if span <= DAY { text.get(11..19) } else { text.get(5..16) };
        part.map_or_else(|| text.clone(), |part| part.replace('T', " "))
    };
    let middle = shown(end.before(span / 2));
    let start = shown(start);
    let end = shown(end);
    let room = columns.saturating_sub(start.len() + end.len());
    if room < middle.len() + 4 {
        return format!("{start}{}{end}", " ".repeat(room.max(1)));
    }

    let left = (columns / 2).saturating_sub(start.len() + middle.len() / 2);
    let right = room.saturating_sub(left + middle.len());
    format!("{start}{}{middle}{}{end}", " ".repeat(left), " ".repeat(right))
}

/// A position on the canvas.
#[derive(Clone, Copy)]
struct Dot {
    x: usize,
    y: usize,
}

/// Cells of dots.
struct Canvas {
    columns: usize,
    height: usize,
    cells: Vec<u8>,
}

impl Canvas {
    fn new(columns: usize, height: usize) -> Canvas {
        Canvas { columns, height, cells: vec![0; columns * height] }
    }

    fn plot(&mut self, points: &[(Stamp, f64)], low: f64, high: f64, frame: Frame) {
        let across = self.columns * DOTS.0 - 1;
        let down = self.height * DOTS.1 - 1;
        let span = frame.end.0.0.saturating_sub(frame.start.0.0).max(1) as f64;
        let place = |(at, value): (Stamp, f64)| {
            let x = (at.0.0.saturating_sub(frame.start.0.0)) as f64 / span * across as f64;
            // Halve first: the difference of two finite values can overflow.
            let share = if low < high { (high / 2.0 - value / 2.0) / (high / 2.0 - low / 2.0) } else { 0.5 };
            Dot { x: x.round().clamp(0.0, across as f64) as usize, y: (share * down as f64).round() as usize }
        };

        let mut before: Option<(Stamp, Dot)> = None;
        for point in points {
            let here = place(*point);
            let from = before.filter(|(at, _)| is_next(*at, point.0, frame.step)).map_or(here, |it| it.1);
            self.line(from, here);
            before = Some((point.0, here));
        }
    }

    /// Connects two dots, filling each column vertically where the line is steep.
    fn line(&mut self, from: Dot, to: Dot) {
        let Dot { x: from_x, y: from_y } = from;
        let Dot { x: to_x, y: to_y } = to;
        let mut last = from_y;
        for x in from_x..=to_x {
            let share = if to_x > from_x { (x - from_x) as f64 / (to_x - from_x) as f64 } else { 1.0 };
            let y = (from_y as f64 + (to_y as f64 - from_y as f64) * share).round() as usize;
            for y in last.min(y)..=last.max(y) {
                self.set(x, y);
            }
            last = y;
        }
    }

    fn set(&mut self, x: usize, y: usize) {
        const BITS: [[u8; 2]; 4] = [[0x01, 0x08], [0x02, 0x10], [0x04, 0x20], [0x40, 0x80]];
        let cell = self.cells.get_mut(y / DOTS.1 * self.columns + x / DOTS.0);
        if let (Some(cell), Some(bit)) = (cell, BITS.get(y % DOTS.1).and_then(|row| row.get(x % DOTS.0))) {
            *cell |= bit;
        }
    }

    fn rows(&self, unicode: bool) -> impl Iterator<Item = String> {
        let shown = move |cell: &u8| match (*cell, unicode) {
            (0, _) => ' ',
            (_, false) => '*',
            (bits, true) => char::from_u32(0x2800 + u32::from(bits)).unwrap_or('*'),
        };
        self.cells.chunks(self.columns.max(1)).map(move |row| row.iter().map(shown).collect())
    }
}

/// Whether two points are consecutive, with no step missing.
fn is_next(before: Stamp, at: Stamp, step: Duration) -> bool {
    let apart = u128::from(at.0.0.saturating_sub(before.0.0).max(0).cast_unsigned());
    apart <= step.as_nanos().saturating_mul(3) / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(points: &[(i64, f64)], width: usize, height: usize, unicode: bool) -> String {
        let points: Vec<_> = points.iter().map(|(at, value)| (Stamp::from_secs(*at), *value)).collect();
        let (start, end, step) = (Stamp::from_secs(0), Stamp::from_secs(40), Duration::from_secs(1));
        let lines = draw(&points, Frame { start, end, step, width, height, unicode });
        lines.iter().map(|line| line.paint(false) + "\n").collect()
    }

    #[test]
    fn draws_line_and_leaves_gap_blank() {
        let rising: Vec<(i64, f64)> =
            (0..=40).filter(|at| !(13..=27).contains(at)).map(|at| (at, at as f64)).collect();
        assert_eq!(
            shown(&rising, 25, 3, false),
            "\
40 |             *******
   |
 0 |*******
   +--------------------
    00:00:00    00:00:40
"
        );
        assert_eq!(
            shown(&rising, 45, 3, true),
            "\
40 ┤                           ⢀⣀⣀⣠⠤⠤⠤⠴⠒⠒⠒⠚⠉
   ┤
 0 ┤⣀⣀⡤⠤⠤⠤⠖⠒⠒⠒⠋⠉⠁
   └────────────────────────────────────────
    00:00:00        00:00:20        00:00:40
"
        );
    }

    #[test]
    fn handles_constant_missing_and_extreme_values() {
        let flat: Vec<(i64, f64)> = (0..=40).map(|at| (at, 5.0)).collect();
        let text = shown(&flat, 25, 3, false);
        assert!(text.contains("\n5 |*********************\n"), "{text}");
        assert_eq!(shown(&[(1, f64::NAN)], 25, 3, true), "no values\n");
        let far = shown(&[(0, f64::MAX), (1, f64::MIN)], 30, 3, false);
        assert!(far.contains('*'), "{far}");
    }

    #[test]
    fn does_not_connect_distant_points() {
        let canvas = |step: i64| {
            let text = shown(&[(0, 0.0), (step, 1.0)], 25, 3, false);
            text.matches('*').count()
        };
        assert_eq!((canvas(1), canvas(2)), (3, 2), "steep within a column, and two dots");
    }

    #[test]
    fn labels_long_ranges_with_dates() {
        let label = times(Stamp::from_secs(0), Stamp::from_secs(4 * 86_400), 60);
        assert_eq!(label.len(), 60);
        assert!(label.starts_with("01-01 00:00 ") && label.contains(" 01-03 00:00 "), "{label}");
        assert!(label.ends_with(" 01-05 00:00"), "{label}");
    }
}

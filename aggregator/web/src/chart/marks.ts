// Places change events on a time axis, and merges those whose marks would overlap.
import type { Interval } from "../time-range";

export interface Mark<T> {
  /** The positions of its events, in pixels from the left, ascending. */
  xs: number[];
  events: T[];
}

/** The width of a mark's touch target. */
const MARK_PX = 24;

/** `at` is in Unix seconds. Events outside the interval have no mark. */
export function marksOf<T extends { at: number }>(events: T[], { from, to }: Interval, width: number): Mark<T>[] {
  const marks: Mark<T>[] = [];
  for (const event of events.filter(({ at }) => from <= at && at <= to).sort((a, b) => a.at - b.at)) {
    const [x, last] = [(width * (event.at - from)) / (to - from), marks.at(-1)];
    if (last && x - (last.xs[0] ?? 0) < MARK_PX) {
      last.xs.push(x);
      last.events.push(event);
    } else marks.push({ xs: [x], events: [event] });
  }
  return marks;
}

// The time range in the URL: `range=1h` follows the clock, and `from=…&to=…` (Unix seconds) is fixed.
import { now } from "./clock";
import { parseDuration } from "./format";
import { param, setParams } from "./route";

/** Unix seconds. */
export interface Interval {
  from: number;
  to: number;
}

export type TimeRange = { last: string } | Interval;

/** A range that is moved `shift` seconds into the past. */
export type ShiftedRange = TimeRange & { shift?: number };

const SPAN_S_MIN = 10;
// Year 2262 ends the aggregator's range of times.
const TIME_MAX = 9e9;

/** The range in the URL, or `fallback` if there is no valid one. */
export function timeRange(fallback: TimeRange = { last: "1h" }): TimeRange {
  const [from, to, last] = [Number(param("from") || NaN), Number(param("to") || NaN), param("range")];
  if (from >= 0 && from < to && to < TIME_MAX) return { from, to };
  return (parseDuration(last) ?? 0) > 0 ? { last } : fallback;
}

/** Puts a range in the URL, or with null returns to the page's default. */
export function setTimeRange(range: TimeRange | null): void {
  const cleared = { range: null, from: null, to: null };
  if (range === null || "last" in range) return setParams({ ...cleared, range: range?.last }, "push");
  const from = Math.max(0, Math.floor(range.from));
  setParams({ ...cleared, from, to: Math.max(Math.ceil(range.to), from + SPAN_S_MIN) }, "push");
}

/** The URL parameters that show this range on another page. */
export function rangeParams(range: TimeRange): Record<string, string> {
  return "last" in range
    ? { range: range.last }
    : { from: String(Math.floor(range.from)), to: String(Math.ceil(range.to)) };
}

/** The interval that the range covers now. */
export function resolve(range: TimeRange): Interval {
  if (!("last" in range)) return range;
  const to = now();
  return { from: Math.max(0, to - (parseDuration(range.last) ?? 0)), to };
}

/** The interval that the range covers now, after its shift. */
export function resolveShifted(range: ShiftedRange): Interval {
  const [{ from, to }, shift] = [resolve(range), range.shift ?? 0];
  return { from: from - shift, to: to - shift };
}

/** How often data for this range is worth fetching again; undefined if it lies in the past. */
export function refreshMs(range: TimeRange): number | undefined {
  const { from, to } = resolve(range);
  return to < now() - 60 ? undefined : Math.min(Math.max(((to - from) / 400) * 1000, 3000), 60_000);
}

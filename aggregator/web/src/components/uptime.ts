// The time that an uptime covers, as text.
import type { Service } from "../api/state";
import { secondsOf } from "../clock";
import { formatDuration, formatTime } from "../format";

export type Uptime = NonNullable<Service["uptime"]>[string];

/** `since 2026-11-20 19:05, 3h observed` for a period that was observed only in part; otherwise empty. */
export function coverageOf(uptime: Uptime | null | undefined): string {
  if (!uptime?.partial) return "";
  return `since ${formatTime(secondsOf(uptime.since)).slice(0, 16)}, ${formatDuration(uptime.observed_seconds)} observed`;
}

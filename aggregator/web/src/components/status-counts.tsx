// How many items have each status, the worst first. Each count links to those items.
import type { JSX } from "preact";
import { toneOf, type Tone } from "./status";

const ORDER: Tone[] = ["bad", "warn", "neutral", "info", "good"];

/** Orders statuses from the worst to the best. */
export function rankOf(status: string, tone = toneOf(status)): number {
  return ORDER.indexOf(tone);
}

export function StatusCounts({
  statuses,
  link,
}: {
  statuses: string[];
  link: (status: string) => string;
}): JSX.Element {
  const counts = new Map<string, number>();
  for (const status of statuses) counts.set(status, (counts.get(status) ?? 0) + 1);
  return (
    <span class="row">
      {[...counts]
        .sort(([a], [b]) => rankOf(a) - rankOf(b))
        .map(([status, number]) => (
          <a key={status} class={`status ${toneOf(status)}`} href={link(status)}>
            {number.toLocaleString("en")} {status.replaceAll("_", " ").toLowerCase()}
          </a>
        ))}
    </span>
  );
}

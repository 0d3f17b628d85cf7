// The error lines in an alert's evidence.
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { entriesOf, LEVEL_LABEL, sortEntries, toNs, type Entry } from "../../api/loki";
import type { Labels } from "../../api/promql";
import { count } from "../../format";
import { EntryDetails } from "./entry-details";
import { LogList } from "./log-list";

export interface ErrorLine {
  /** RFC 3339. */
  timestamp: string;
  level: string;
  labels: Labels;
  line: string;
}

/** A snapshot does not change, so the lines are read once. */
export function ErrorLines({ lines }: { lines: ErrorLine[] }): JSX.Element {
  const [entries] = useState(() =>
    entriesOf(
      lines.map(({ timestamp, level, labels, line }) => ({
        stream: { ...labels, [LEVEL_LABEL]: level },
        values: [[String(nsOf(timestamp)), line]],
      })),
    ),
  );
  const [showsAll, setShowsAll] = useState(false);
  const all = sortEntries(entries.toReversed(), "backward");
  const shapes = all.map(shapeOf);
  const shown = showsAll ? all : all.filter((_, index) => shapes.indexOf(shapes[index] ?? "") === index);
  return (
    <>
      <LogList
        label="Error lines"
        entries={shown}
        columns={["service"]}
        details={(entry) => <EntryDetails entry={entry} />}
      />
      {shown.length < all.length && (
        <div>
          <button type="button" onClick={() => setShowsAll(true)}>
            Show {count(all.length - shown.length, "similar line")}
          </button>
        </div>
      )}
    </>
  );
}

/** Equal for lines of one source that differ only in words with digits, such as times and IDs. */
function shapeOf({ labels, line }: Entry): string {
  return JSON.stringify([labels, line.replace(/\w+/g, (word) => (/\d/.test(word) ? "0" : word))]);
}

function nsOf(timestamp: string): bigint {
  const fraction = /\.(\d{1,9})/.exec(timestamp)?.[1] ?? "";
  return toNs(Date.parse(timestamp.replace(/\.\d+/, "")) / 1000) + BigInt(fraction.padEnd(9, "0"));
}

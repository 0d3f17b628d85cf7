// The result of a search, grouped into patterns.
import type { JSX } from "preact";
import { messageOf, request, type Data } from "../../api/client";
import type { QueryResponse } from "../../api/promql";
import { useResource } from "../../api/resource";
import { secondsOf } from "../../clock";
import { Loaded, Notices, QueryError } from "../../components/feedback";
import { count, formatDuration, formatTime } from "../../format";
import { resolve } from "../../time-range";
import { printable } from "./log-text";
import { isRejection } from "./paging";
import { PatternRow } from "./pattern-row";
import type { ResultProps } from "./results";

type Response = QueryResponse<Data<"/api/v1/logs/patterns">>;

const PATTERNS_MAX = 200;
const TIMEOUT_MS = 130_000;

/** Grouping reads every matching line, so the result stays until the user searches again. */
export function Patterns(props: ResultProps & { linkOf: (pattern: string) => string }): JSX.Element {
  const { query, range, runs, empty, linkOf } = props;
  const load = async (signal: AbortSignal) => {
    const { from, to } = resolve(range);
    const options = { query: { query, from, to, limit: PATTERNS_MAX }, signal, timeoutMs: TIMEOUT_MS };
    try {
      return { from, to, ...(await request<Response>("get", "/api/v1/logs/patterns", options)) };
    } catch (error) {
      if (isRejection(error)) return messageOf(error);
      throw error;
    }
  };
  return (
    <Loaded from={useResource(JSON.stringify(["log patterns", query, range, runs]), load)}>
      {(result) => {
        if (typeof result === "string") return <QueryError expr={query} message={result} />;
        const { from, to, data, warnings = [] } = result;
        const notices = <Notices tone="warn" messages={warnings.map(printable)} />;
        if (data.patterns.length === 0) return [notices, empty];
        const before = `the ${formatDuration(Math.round(to - from))} before`;
        return (
          <>
            {notices}
            <p class="muted" role="status">
              {count(data.patterns.length, "pattern")} until {formatTime(to).slice(11)},{" "}
              {data.patterns.some(({ trend }) => trend) ? `compared with ${before}` : `with no lines in ${before}`}.
              {data.omitted > 0 && ` Narrow the search for ${data.omitted.toLocaleString("en")} more.`}
            </p>
            <ol class="pattern-list" aria-label="Log patterns">
              {data.patterns.map((one, index) => (
                <PatternRow
                  key={index}
                  of={one}
                  link={linkOf(one.pattern)}
                  notes={one.previous_count > 0 && <span>{one.previous_count.toLocaleString("en")} before</span>}
                >
                  <Histogram
                    counts={one.counts}
                    label={`From ${formatTime(secondsOf(one.first_time))} to ${formatTime(secondsOf(one.last_time))}`}
                  />
                </PatternRow>
              ))}
            </ol>
          </>
        );
      }}
    </Loaded>
  );
}

/** Each has its own scale. A part with any lines is visible. */
function Histogram({ counts, label }: { counts: number[]; label: string }): JSX.Element {
  const most = Math.max(...counts);
  const bars = counts.map((lines, x) => (lines > 0 ? `M${x} 1v${-Math.max(lines / most, 0.08)}h0.8V1z` : ""));
  return (
    <svg role="img" viewBox={`0 0 ${counts.length} 1`} preserveAspectRatio="none">
      <title>{label}</title>
      <path d={bars.join("")} />
    </svg>
  );
}

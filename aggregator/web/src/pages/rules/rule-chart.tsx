// A chart of a rule's expression. For `x > 85` it draws all of `x` and the threshold, not only the values above it.
import type { JSX } from "preact";
import { queryLogRange } from "../../api/loki";
import { parseQuery, queryRange } from "../../api/promql";
import { useResource } from "../../api/resource";
import { ChangeScope } from "../../chart/change-marks";
import type { Shade } from "../../chart/model";
import { Loaded } from "../../components/feedback";
import { refreshMs, resolve, type TimeRange } from "../../time-range";
import type { Tree } from "../alerts/expression";
import { measure } from "../alerts/measurement";
import { SeriesChart } from "../explore/series-chart";
import { splitThreshold } from "../logs/logql";
import type { Language } from "./language";

interface Props {
  expr: string;
  language: Language;
  range: TimeRange;
  shades?: Shade[];
}

const LINES_MAX = 50;

export function RuleChart({ expr, language, range, shades }: Props): JSX.Element {
  const load = async (signal: AbortSignal) => {
    const run = (text: string) =>
      language === "logql"
        ? queryLogRange(text, resolve(range), signal)
        : queryRange(text, resolve(range), signal, undefined, LINES_MAX + 1);
    const { expr: left, limits } = language === "logql" ? splitThreshold(expr) : await splitPromql(expr, signal);
    const measured = limits.length > 0 ? left : undefined;
    const thresholds = measured ? limits.map(({ op, value }) => ({ value, label: `${op} ${value}` })) : [];
    const all = await run(measured ?? expr);
    if (all.series.length <= LINES_MAX) return { matrix: all, thresholds, note: "" };
    // The first series of a large fleet are unlikely to be those that fire.
    const matching = measured ? await run(expr) : all;
    const hasMatches = measured !== undefined && matching.series.length > 0;
    const matrix = hasMatches ? matching : all;
    const note = `Only ${Math.min(matrix.series.length, LINES_MAX)} series are drawn${hasMatches ? ", where they meet the condition" : ""}.`;
    return { matrix: { ...matrix, series: matrix.series.slice(0, LINES_MAX) }, thresholds, note };
  };
  const resource = useResource(JSON.stringify(["rule", expr, language, range]), load, {
    everyMs: refreshMs(range),
    keep: true,
  });
  return (
    <Loaded from={resource}>
      {({ matrix, thresholds, note }) => (
        <ChangeScope.Provider value={{ range }}>
          <SeriesChart label="Chart of the expression" matrix={matrix} thresholds={thresholds} shades={shades} />
          {note && <small class="muted">{note}</small>}
        </ChangeScope.Provider>
      )}
    </Loaded>
  );
}

/** There is no `expr` if the condition measures several things. */
async function splitPromql(condition: string, signal: AbortSignal) {
  const { queries, limits } = measure(await parseQuery<Tree>(condition, signal), {});
  return { expr: queries.length === 1 ? queries[0]?.expr : undefined, limits };
}

// Runs the queries of a panel, and returns their results as frames.
import { messageOf } from "../api/client";
import { queryLogRange, queryLogs, sortEntries, toNs, type Entry } from "../api/loki";
import { post, query, queryRange, type InstantResult, type Labels, type Matrix } from "../api/promql";
import { queryToEnd } from "../chart/query-chart";
import { seriesName } from "../matcher";
import { resolveShifted, type Interval, type ShiftedRange, type TimeRange } from "../time-range";
import type { Cell, Field, Frame } from "./frame";
import { extend, fill, fillQuery, type Scope } from "./interpolate";
import { clamp, get, lookUp, number, text, texts, unique, type Json } from "./json";
import { secondsIn, sourceOf, targetsOf } from "./model";
import { samplingOf } from "./sampling";
import { isInstant, timingOf } from "./timing";

export interface PanelData extends Interval {
  /** What `from` and `to` were resolved from. It stays the same across refreshes. */
  range: ShiftedRange;
  frames: Frame[];
  entries: Entry[];
  /** The queries as they were sent. */
  sent: { source: string; expr: string }[];
  warnings: string[];
  /** Hints about the queries, and the shards that the result covers. */
  infos: string[];
  /** Of single queries. If all of them fail, `runPanel` throws. */
  errors: string[];
}

export interface PanelRequest {
  model: Json;
  panel: Json;
  scope: Scope;
  range: TimeRange;
}

interface Series {
  labels: Labels;
  /** Unix milliseconds. */
  times: number[];
  values: Cell[];
}

interface Result {
  series?: Series[];
  entries?: Entry[];
  warnings: string[];
  infos?: string[];
}

const SERIES_MAX = 500;
const TABLE_SERIES_MAX = 10_000;
const LINES = { usual: 1000, max: 5000 };

export async function runPanel(request: PanelRequest, signal: AbortSignal): Promise<PanelData> {
  const { model, panel, scope } = request;
  const range = rangeOf(request);
  const interval = resolveShifted(range);
  const data: PanelData = {
    ...interval,
    range,
    frames: [],
    entries: [],
    sent: [],
    warnings: [],
    infos: [],
    errors: [],
  };
  const targets = targetsOf(panel);
  const run = async (target: Json, index: number): Promise<Frame[]> => {
    const source = sourceOf(model, panel, target);
    const timed = { source, panel, target, scope, interval };
    const { step, variables } = timingOf(timed, await samplingOf(timed, signal));
    const expr = fillQuery(text(target.expr), extend(scope, variables));
    data.sent[index] = { source, expr };
    const {
      series = [],
      entries = [],
      infos = [],
      warnings,
    } = await send({ source, expr, step, interval, panel, target }, signal);
    data.entries.push(...entries);
    data.warnings.push(...warnings);
    data.infos.push(...infos);
    const refId = text(target.refId) || String.fromCharCode(65 + index);
    if (target.format === "table" || (source === "loki" && isInstant(target) && panel.type === "table"))
      return tableOf(series, refId, targets.length > 1 || source === "loki" ? `Value #${refId}` : "Value");
    return series.map(({ labels, times, values }): Frame => [
      { name: "Time", type: "time", refId, values: times },
      {
        name: nameOf(labels, fill(text(target.legendFormat), scope), expr),
        original: "Value",
        type: "number",
        refId,
        labels,
        values,
      },
    ]);
  };
  const results = await Promise.allSettled(targets.map(run));
  results.forEach((result, index) => {
    if (result.status === "fulfilled") data.frames.push(...result.value);
    else
      data.errors.push(
        (targets.length > 1 ? `Query ${text(targets[index]?.refId) || index + 1}: ` : "") + messageOf(result.reason),
      );
  });
  if (targets.length > 0 && data.errors.length === targets.length) throw new Error(data.errors.join("\n"));
  return {
    ...data,
    sent: data.sent.filter(Boolean),
    entries: sortEntries(data.entries, "backward"),
    warnings: unique(data.warnings),
  };
}

/** The dashboard's range, unless the panel has a relative time or a time shift of its own. */
function rangeOf({ panel, scope, range }: PanelRequest): ShiftedRange {
  const [last, shift] = [panel.timeFrom, panel.timeShift].map((time) => {
    const duration = fill(text(time), scope, "raw").replace(/^now-/, "");
    if (duration && secondsIn(duration) === undefined)
      throw new Error(`Not supported: the relative time "${duration}".`);
    return secondsIn(duration);
  });
  return { ...(last && "last" in range ? { last: `${Math.ceil(last)}s` } : range), shift };
}

async function send(
  {
    source,
    expr,
    step,
    interval,
    panel,
    target,
  }: { source: string; expr: string; step: number; interval: Interval; panel: Json; target: Json },
  signal: AbortSignal,
): Promise<Result> {
  if (source === "loki" && expr.trimStart().startsWith("{")) {
    if (panel.type !== "logs") throw new Error("Not supported: log lines in a panel that is not of the type Logs.");
    const limit = clamp(number(target.maxLines) || LINES.usual, 1, LINES.max);
    const { entries, warnings } = await queryLogs(
      { query: expr, start: toNs(interval.from), end: toNs(interval.to), direction: "backward", limit },
      signal,
    );
    return { entries, warnings };
  }
  if (panel.type === "logs") throw new Error("A logs panel needs a LogQL query that returns lines.");
  const limit = panel.type === "table" ? TABLE_SERIES_MAX : SERIES_MAX;
  const capped = (
    series: Series[],
    { warnings = [], infos = [] }: { warnings?: string[]; infos?: string[] },
  ): Result => ({
    series: series.slice(0, limit),
    infos,
    warnings: [...warnings, ...(series.length > limit ? [`Only the first ${limit} series are shown.`] : [])],
  });
  // Grafana's "both" adds the last value, which a table or a single value shows best alone.
  if (isInstant(target) || (target.instant === true && target.format === "table")) {
    const response =
      source === "loki"
        ? await post<InstantResult>("/loki/api/v1/query", { query: expr, time: String(toNs(interval.to)) }, signal)
        : await query(expr, signal, interval.to, limit + 1);
    return capped(seriesOf(response.data), response);
  }
  const run = (_: string, within: Interval, __?: AbortSignal, size = step): Promise<Matrix> =>
    source === "loki" ? queryLogRange(expr, within, signal, size) : queryRange(expr, within, signal, size, limit + 1);
  const steps = await run(expr, interval);
  const rest: typeof run = (_, within, __, size) =>
    within === interval ? Promise.resolve(steps) : run(expr, within, signal, size);
  // Just after installation, all samples are newer than the last step of a long range.
  const needsEnd = showsLastValue(panel) || steps.series.length === 0;
  const matrix = needsEnd ? await queryToEnd(rest, expr, interval, signal) : steps;
  const times = matrix.times.map((time) => time * 1000);
  return capped(
    matrix.series.map((series) => ({ ...series, times })),
    matrix,
  );
}

/** The last step of a long range is too old for such a panel. */
function showsLastValue(panel: Json): boolean {
  const [calc = "lastNotNull"] = texts(get(panel, "options.reduceOptions.calcs"));
  return ["stat", "gauge", "bargauge"].includes(text(panel.type)) && calc.startsWith("last");
}

function seriesOf(data: InstantResult): Series[] {
  const of = (labels: Labels, samples: [number, string][]): Series => ({
    labels,
    times: samples.map(([time]) => Math.round(time * 1000)),
    values: samples.map(([, value]) =>
      data.resultType === "string" ? value : Number(value.replace("Inf", "Infinity")),
    ),
  });
  if (data.resultType === "vector") return data.result.map(({ metric, value }) => of(metric, [value]));
  if (data.resultType === "matrix") return data.result.map(({ metric, values }) => of(metric, values));
  return [of({}, [data.result])];
}

function nameOf(labels: Labels, legend: string, expr: string): string {
  if (legend && legend !== "__auto") {
    const name = legend.replace(/\{\{[^{}]+\}\}/g, (slot) => lookUp(labels, slot.slice(2, -2).trim()) ?? "");
    if (name.trim()) return name;
    // Some dashboards write a plain name in braces.
    if (Object.keys(labels).length === 0) return legend.replace(/[{}]/g, "").trim() || expr;
  }
  const values = Object.values(labels);
  if (legend === "__auto" && values.length === 1) return values.join();
  return values.length > 0 ? seriesName(labels) : expr;
}

/** One row for each sample, with a column for each label. */
function tableOf(series: Series[], refId: string, valueName: string): Frame[] {
  const rows = series.flatMap(({ labels, times, values }) =>
    values.flatMap((value, at) => (value === null ? [] : [{ labels, time: times[at] ?? null, value }])),
  );
  const names = unique(series.flatMap(({ labels }) => Object.keys(labels))).sort();
  const frame: Frame = [
    { name: "Time", type: "time", refId, values: rows.map(({ time }) => time) },
    ...names.map((name): Field => ({
      name,
      type: "string",
      refId,
      values: rows.map(({ labels }) => lookUp(labels, name) ?? ""),
    })),
    { name: valueName, type: "number", refId, values: rows.map(({ value }) => value) },
  ];
  return rows.length > 0 ? [frame] : [];
}

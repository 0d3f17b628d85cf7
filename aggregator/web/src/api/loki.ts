// Log queries through the Loki API.
import type { Interval } from "../time-range";
import { request } from "./client";
import { matrixOf, post, stepOf, type Labels, type Matrix, type QueryResponse, type RangeResult } from "./promql";

/** One log record. Its text may have several lines. */
export interface Entry {
  /** Unique in this tab. */
  id: number;
  /** Unix nanoseconds, which a number cannot hold exactly. */
  ns: bigint;
  line: string;
  level: string;
  /** The labels of its stream. */
  labels: Labels;
  metadata: Labels;
  /** What the query's parsers extracted. */
  parsed: Labels;
}

export interface Stream {
  stream: Labels;
  values: [ns: string, line: string, categories?: { structuredMetadata?: Labels; parsed?: Labels }][];
}

export type Direction = "backward" | "forward";

/** `start` is included, `end` is not. Without `end`, the range ends at the aggregator's current time. */
export interface LogRequest {
  query: string;
  start: bigint;
  end?: bigint;
  direction: Direction;
  limit: number;
}

export const LEVEL_LABEL = "detected_level";

const QUERY_RANGE = "/loki/api/v1/query_range";
const CATEGORIZE = { "x-loki-response-encoding-flags": "categorize-labels" };

let nextId = 0;

export function toNs(seconds: number): bigint {
  return BigInt(Math.round(seconds * 1000)) * 1_000_000n;
}

export function toSeconds(ns: bigint): number {
  return Number(ns / 1_000_000n) / 1000;
}

/** The entries of all streams, sorted in the request's direction. */
export async function queryLogs(
  { query, start, end, direction, limit }: LogRequest,
  signal?: AbortSignal,
): Promise<{ entries: Entry[]; warnings: string[] }> {
  const fields = { query, start: String(start), ...(end !== undefined && { end: String(end) }), direction, limit };
  const { data, warnings = [] } = await post<{ result: Stream[] }>(QUERY_RANGE, fields, signal, CATEGORIZE);
  return { entries: sortEntries(entriesOf(data.result), direction), warnings };
}

/** Evaluates a metric query at `from` and at every step up to `to`. */
export async function queryLogSteps(
  query: string,
  steps: Interval,
  step: number,
  signal?: AbortSignal,
): Promise<Matrix> {
  const fields = { query, start: String(toNs(steps.from)), end: String(toNs(steps.to)), step };
  return matrixOf(await post<RangeResult>(QUERY_RANGE, fields, signal), steps, step);
}

/** Like `queryRange`, for a LogQL metric query. */
export async function queryLogRange(
  query: string,
  interval: Interval,
  signal?: AbortSignal,
  step = stepOf(interval),
): Promise<Matrix> {
  const steps = { from: Math.floor(interval.from / step) * step, to: Math.floor(interval.to / step) * step };
  return { ...(await queryLogSteps(query, steps, step, signal)), ...interval };
}

/** The values of a stream label, or with a null `name` the names of all stream labels. */
export async function queryLabel(
  name: string | null,
  selector: string,
  { from, to }: Interval,
  signal?: AbortSignal,
): Promise<QueryResponse<string[]>> {
  const path = name === null ? "/loki/api/v1/labels" : "/loki/api/v1/label/{name}/values";
  const query = { query: selector, start: String(toNs(from)), end: String(toNs(to)) };
  const options = { path: { name: name ?? "" }, query, signal };
  const response = await request<Partial<QueryResponse<string[]>>>("get", path, options);
  return { ...response, data: response.data ?? [] };
}

/** Like `queryLabel`, without the warnings. */
export async function listLabel(...args: Parameters<typeof queryLabel>): Promise<string[]> {
  return (await queryLabel(...args)).data;
}

export function entriesOf(streams: Stream[]): Entry[] {
  return streams.flatMap(({ stream: { [LEVEL_LABEL]: shared, ...labels }, values }) =>
    values.map(([ns, line, { structuredMetadata = {}, parsed = {} } = {}]): Entry => {
      const { [LEVEL_LABEL]: level = shared ?? "unknown", ...metadata } = structuredMetadata;
      return { id: nextId++, ns: BigInt(ns), line, level, labels, metadata, parsed };
    }),
  );
}

/** Entries with equal times keep their order. */
export function sortEntries(entries: Entry[], direction: Direction): Entry[] {
  const sign = direction === "forward" ? 1 : -1;
  return entries.toSorted((a, b) => (a.ns === b.ns ? 0 : a.ns > b.ns ? sign : -sign));
}

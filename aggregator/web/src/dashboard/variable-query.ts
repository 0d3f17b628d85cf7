// Runs the query of a variable.
import { request } from "../api/client";
import { queryLabel } from "../api/loki";
import { query, type Labels, type QueryResponse } from "../api/promql";
import type { Interval } from "../time-range";
import { seriesText } from "./variable-options";

/** The variables in `definition` have been replaced. */
export async function fetchValues(
  source: string,
  definition: string,
  { from, to }: Interval,
  signal: AbortSignal,
): Promise<QueryResponse<string[]>> {
  if (definition.trim() === "") return { data: [] };
  const [, name, argument = ""] =
    /^\s*(label_names|label_values|metrics|query_result)\((.*)\)\s*$/s.exec(definition) ?? [];
  const [, selector = "", label = ""] = /^(?:(.*),)?\s*([^,]*?)\s*$/s.exec(argument) ?? [];
  if (source === "loki") {
    if (name === "label_names") return queryLabel(null, argument.trim(), { from, to }, signal);
    if (name === "label_values") return queryLabel(label, selector.trim(), { from, to }, signal);
    throw new Error("A Loki variable needs label_names() or label_values().");
  }
  const read = async <T>(path: string, match: string): Promise<QueryResponse<T[]>> => {
    const fields = { start: Math.floor(from), end: Math.ceil(to), "match[]": match.trim() || null };
    const response = await request<Partial<QueryResponse<T[]>>>("get", `/api/v1/${path}`, { query: fields, signal });
    return { ...response, data: response.data ?? [] };
  };
  switch (name) {
    case "label_names":
      return read("labels", argument);
    case "label_values":
      return read(`label/${encodeURIComponent(label)}/values`, selector);
    case "metrics": {
      const [response, pattern] = [await read<string>("label/__name__/values", ""), new RegExp(argument)];
      return { ...response, data: response.data.filter((metric) => pattern.test(metric)) };
    }
    case "query_result": {
      const { data, ...notes } = await query(argument, signal, to);
      if (data.resultType === "matrix") throw new Error("query_result needs an instant vector.");
      if (data.resultType !== "vector") return { ...notes, data: [data.result[1]] };
      const lines = data.result.map(
        ({ metric, value: [time, value] }) => `${seriesText(metric)} ${value} ${Math.round(time * 1000)}`,
      );
      return { ...notes, data: lines };
    }
    default: {
      const response = await read<Labels>("series", definition);
      return { ...response, data: response.data.map(seriesText) };
    }
  }
}

// Query results as columns, and the calculations that reduce a column to one value.
import type { Labels } from "../api/promql";
import { compareNames } from "../format";
import { lookUp } from "./json";

export type Cell = number | string | null;

export interface Field {
  /** What overrides and transformations match. */
  name: string;
  /** Times are in Unix milliseconds. */
  type: "time" | "number" | "string";
  values: Cell[];
  labels?: Labels;
  /** The query that it came from. */
  refId: string;
  /** Its name before a transformation renamed it. */
  original?: string;
}

/** Fields of equal length. A time series is a frame with a time field and a number field. */
export type Frame = Field[];

interface Reducer {
  title: string;
  reduce: (numbers: number[], cells: Cell[]) => Cell | undefined;
}

const sum = (numbers: number[]): number => numbers.reduce((total, value) => total + value, 0);
const min = (numbers: number[]): number => numbers.reduce((least, value) => Math.min(least, value), Infinity);
const max = (numbers: number[]): number => numbers.reduce((most, value) => Math.max(most, value), -Infinity);
const pairs = (numbers: number[]): [number, number][] =>
  numbers.slice(1).map((value, index) => [numbers[index] ?? 0, value]);

/** A reducer that has no result without numbers. */
function numeric(title: string, reduce: (numbers: number[]) => number): Reducer {
  return { title, reduce: (numbers) => (numbers.length > 0 ? reduce(numbers) : null) };
}

function variance(numbers: number[]): number {
  const mean = sum(numbers) / numbers.length;
  return sum(numbers.map((value) => (value - mean) ** 2)) / numbers.length;
}

function median(numbers: number[]): number {
  const [sorted, middle] = [numbers.toSorted((a, b) => a - b), (numbers.length - 1) / 2];
  return ((sorted[Math.floor(middle)] ?? 0) + (sorted[Math.ceil(middle)] ?? 0)) / 2;
}

// A series has no point where it has no sample, so `last` and `first` skip the steps without one too.
export const REDUCERS: Record<string, Reducer> = {
  lastNotNull: { title: "Last *", reduce: (_, cells) => cells.at(-1) },
  last: { title: "Last", reduce: (_, cells) => cells.at(-1) },
  firstNotNull: { title: "First *", reduce: (_, cells) => cells[0] },
  first: { title: "First", reduce: (_, cells) => cells[0] },
  min: numeric("Min", min),
  max: numeric("Max", max),
  mean: numeric("Mean", (numbers) => sum(numbers) / numbers.length),
  median: numeric("Median", median),
  sum: numeric("Total", sum),
  count: { title: "Count", reduce: (_, cells) => cells.length },
  range: numeric("Range", (numbers) => max(numbers) - min(numbers)),
  diff: numeric("Difference", (numbers) => (numbers.at(-1) ?? 0) - (numbers[0] ?? 0)),
  delta: numeric("Delta", (numbers) => sum(pairs(numbers).map(([a, b]) => (b >= a ? b - a : b)))),
  changeCount: numeric("Change count", (numbers) => pairs(numbers).filter(([a, b]) => a !== b).length),
  distinctCount: { title: "Distinct count", reduce: (_, cells) => new Set(cells).size },
  variance: numeric("Variance", variance),
  stdDev: numeric("StdDev", (numbers) => Math.sqrt(variance(numbers))),
  allIsZero: {
    title: "All zeros",
    reduce: (numbers) => Number(numbers.length > 0 && numbers.every((value) => value === 0)),
  },
  allIsNull: { title: "All nulls", reduce: (_, cells) => Number(cells.length === 0) },
};

/** Throws for an unknown calculation, because any other would give a wrong number. */
export function reducerOf(id: string): Reducer {
  return lookUp(REDUCERS, id) ?? refuse(`the calculation "${id}"`);
}

export class UnsupportedError extends Error {
  readonly feature: string;

  constructor(feature: string) {
    super(`Not supported: ${feature}.`);
    this.feature = feature;
  }
}

export function refuse(what: string): never {
  throw new UnsupportedError(what);
}

export function named(frame: Frame, name: unknown): Field | undefined {
  return frame.find((field) => field.name === name) ?? frame.find((field) => field.original === name);
}

export function reduce(values: Cell[], id: string): Cell {
  const cells = values.filter((value) => !isMissing(value));
  return (
    reducerOf(id).reduce(
      cells.filter((value) => typeof value === "number"),
      cells,
    ) ?? null
  );
}

export function rowCount(frame: Frame): number {
  return frame[0]?.values.length ?? 0;
}

/** The indexes of a frame's rows. */
export function rowsOf(frame: Frame): number[] {
  return Array.from({ length: rowCount(frame) }, (_, row) => row);
}

/** The frame with these rows, in this order. */
export function pickRows(frame: Frame, rows: number[]): Frame {
  return frame.map((field) => ({ ...field, values: rows.map((row) => field.values[row] ?? null) }));
}

/** Null and NaN come last in both directions, so that the top rows have values. */
export function compareCells(a: Cell = null, b: Cell = null, isDescending = false): number {
  if (isMissing(a) || isMissing(b)) return Number(isMissing(a)) - Number(isMissing(b));
  const order = typeof a === "number" && typeof b === "number" ? a - b : compareNames(String(a), String(b));
  return isDescending ? -order : order;
}

/** For a column that the user sorts. */
export function sortKeyOf(cell: Cell = null): number | string {
  return cell ?? NaN;
}

function isMissing(cell: Cell): boolean {
  return cell === null || Number.isNaN(cell);
}

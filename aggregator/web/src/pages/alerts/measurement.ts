// Splits a rule's condition into what it measures and its thresholds. The condition itself has a result only while it
// holds, so its chart would show neither the approach nor the recovery.
import type { Labels } from "../../api/promql";
import type { Query } from "../../chart/query-chart";
import type { Unit } from "../../format";
import { operandLabels, restrict, type Binary, type Tree } from "./expression";

export interface Measurement {
  queries: Query[];
  limits: { op: string; value: number }[];
  unit: Unit;
}

type Part = Pick<Measurement, "limits"> & { expr: string; legend: string };

/** Each comparison, and its equivalent with the operands swapped. */
const MIRRORED: Record<string, string> = { ">": "<", ">=": "<=", "<": ">", "<=": ">=", "==": "==", "!=": "!=" };

/** `labels` identify the alert's series. */
export function measure(condition: Tree, labels: Labels): Measurement {
  const parts = split(condition, labels);
  // `x > 5 or x < 1` has one line.
  const queries = [...new Map(parts.map(({ expr, legend }) => [expr, { expr, legend }])).values()];
  if (queries.length > 1) {
    for (const query of queries)
      if (query.legend === "Value") query.legend = /[\w:]+(?={)/.exec(query.expr)?.[0] ?? query.expr;
  }
  const units = new Set(queries.map(({ expr }) => unitOf(expr)));
  const [unit = "number"] = units.size === 1 ? units : [];
  return { queries, limits: parts.flatMap(({ limits }) => limits), unit };
}

function split(tree: Tree, labels: Labels): Part[] {
  if (tree.type === "parenExpr") return split(tree.expr, labels);
  if (tree.type === "call" && tree.func.name === "absent" && tree.args[0]) return [line(tree.args[0], {})];
  if (tree.type !== "binaryExpr") return [line(tree, labels)];
  const adjusted = withOwnThreshold(tree, labels);
  if (adjusted) return limited(adjusted.operand, labels, adjusted.limit);
  if (tree.op === "and" || tree.op === "unless") return split(tree.lhs, labels);
  if (tree.op === "or") return [...split(tree.lhs, labels), ...split(tree.rhs, labels)];
  return isFilter(tree) ? compare(tree, labels) : [line(tree, labels)];
}

/** For thresholds by label, written as `(REST unless on (…) T) or x > on (…) group_left T`: the one for `labels`. */
function withOwnThreshold(tree: Tree, labels: Labels): { operand: Tree; limit: Part["limits"][number] } | undefined {
  const whole = bare(tree);
  if (whole.type !== "binaryExpr" || whole.op !== "or") return undefined;
  const [rest, own] = [bare(whole.lhs), bare(whole.rhs)];
  if (rest.type !== "binaryExpr" || rest.op !== "unless" || own.type !== "binaryExpr") return undefined;
  const matching = thresholds(own.rhs, labels);
  const fallback = bare(rest.lhs);
  const inherited = (): number | undefined =>
    withOwnThreshold(fallback, labels)?.limit.value ??
    (fallback.type === "binaryExpr" ? constant(fallback.rhs) : undefined);
  const value = matching && isFilter(own) ? (matching[0] ?? inherited()) : undefined;
  return value === undefined ? undefined : { operand: own.lhs, limit: { op: own.op, value } };
}

/** The values for `labels` in a union of `label_replace(vector(97), "node", "db-2", "", "")`, if it is one. */
function thresholds(tree: Tree, labels: Labels): number[] | undefined {
  const union = bare(tree);
  if (union.type === "binaryExpr" && union.op === "or") {
    const [left, right] = [thresholds(union.lhs, labels), thresholds(union.rhs, labels)];
    return left && right && [...left, ...right];
  }
  if (union.type !== "call") return undefined;
  const [first, name, value] = union.args;
  const number = first && union.func.name === "vector" ? constant(first) : undefined;
  if (number !== undefined) return [number];
  if (!first || name?.type !== "stringLiteral" || value?.type !== "stringLiteral") return undefined;
  return thresholds(first, labels)?.filter(() => labels[name.val] === value.val.split("$$").join("$"));
}

function bare(tree: Tree): Tree {
  return tree.type === "parenExpr" ? bare(tree.expr) : tree;
}

function compare(tree: Binary, labels: Labels): Part[] {
  const [left, right] = [constant(tree.lhs), constant(tree.rhs)];
  if (right !== undefined) return limited(tree.lhs, labels, { op: tree.op, value: right });
  if (left !== undefined) return limited(tree.rhs, labels, { op: MIRRORED[tree.op] ?? tree.op, value: left });
  const [ofLeft, ofRight] = operandLabels(tree, labels);
  // Without vector matching, one operand is a scalar, which has no labels.
  const side = (operand: Tree, kept: Labels): Part => line(operand, tree.matching || !isScalar(operand) ? kept : {});
  return [side(tree.lhs, ofLeft), { ...side(tree.rhs, ofRight), legend: "Threshold" }];
}

function limited(operand: Tree, labels: Labels, limit: Part["limits"][number]): Part[] {
  operand = bare(operand);
  // In `(x or vector(0)) < 3`, the alternatives are one measurement.
  const isWhole = operand.type === "call" || (operand.type === "binaryExpr" && operand.op === "or");
  const parts = isWhole ? [line(operand, labels)] : split(operand, labels);
  return parts.map((part, index) => (index === 0 ? { ...part, limits: [...part.limits, limit] } : part));
}

function line(tree: Tree, labels: Labels): Part {
  return { expr: restrict(tree, labels), legend: "Value", limits: [] };
}

function isFilter({ op, bool }: Binary): boolean {
  return op in MIRRORED && !bool;
}

function isScalar(tree: Tree): boolean {
  if (tree.type === "parenExpr" || tree.type === "unaryExpr") return isScalar(tree.expr);
  if (tree.type === "binaryExpr") return isScalar(tree.lhs) && isScalar(tree.rhs);
  return tree.type === "numberLiteral" || (tree.type === "call" && ["scalar", "time", "pi"].includes(tree.func.name));
}

/** The value of arithmetic on numbers, such as `14 * 86400`. */
function constant(tree: Tree): number | undefined {
  const evaluate = (tree: Tree): number => {
    if (tree.type === "numberLiteral") return Number(tree.val);
    if (tree.type === "parenExpr") return evaluate(tree.expr);
    if (tree.type === "unaryExpr") return -evaluate(tree.expr);
    if (tree.type !== "binaryExpr") return NaN;
    const [a, b] = [evaluate(tree.lhs), evaluate(tree.rhs)];
    return { "+": a + b, "-": a - b, "*": a * b, "/": a / b, "^": a ** b }[tree.op] ?? NaN;
  };
  const value = evaluate(tree);
  return Number.isFinite(value) ? value : undefined;
}

/** Infers the unit from naming conventions, where the expression is simple enough to leave no doubt. */
function unitOf(expr: string): Unit {
  const bare = expr.replace(/"(?:[^"\\]|\\.)*"/g, "").replace(/\{[^}]*\}|\[[^\]]*\]/g, "");
  if (/^100 \* |\* 100$/.test(bare) && /\/|\(1 - /.test(bare)) return "percent";
  if (/[*/^%]|\b(count|changes|resets|deriv|absent|group|bool|stdvar)/.test(bare)) return "number";
  const isRate = /\bi?rate\(/.test(bare);
  if (/_bytes(_total)?\b/.test(bare)) return isRate ? "bytes/s" : "bytes";
  if (/^histogram_quantile.*_seconds/.test(bare) || (!isRate && /_seconds\b/.test(bare))) return "seconds";
  return /_percent\b/.test(bare) && !isRate ? "percent" : "number";
}

// Lists what a dashboard uses that Quorate does not support.
import { SCHEMES } from "./colors";
import { UnsupportedError } from "./frame";
import { DATE_FORMATS, formatsIn } from "./interpolate";
import { get, object, objects, text, texts, unique, type Json } from "./json";
import { modernize } from "./legacy";
import { allPanels, defaultRange, secondsIn, sourceOf, targetsOf, variablesOf } from "./model";
import support from "./support.json" with { type: "json" };
import { transform } from "./transform";
import { isKnownUnit } from "./units";

export interface PanelSupport {
  /** With any of these the panel is not drawn, because its numbers could be wrong. */
  blocking: string[];
  /** The panel is drawn without these. */
  ignored: string[];
}

const COLOR_MODES = [
  "",
  "thresholds",
  "fixed",
  "shades",
  "palette-classic",
  "palette-classic-by-name",
  ...Object.keys(SCHEMES),
];
const CELL_TYPES = [
  "",
  "auto",
  "color-text",
  "color-background",
  "color-background-solid",
  "gauge",
  "basic",
  "gradient-gauge",
  "lcd-gauge",
];

/** `panel` has been through `modernize`. */
export function supportOf(model: Json, panel: Json): PanelSupport {
  if (panel.libraryPanel && !panel.type) return { blocking: ["a library panel"], ignored: [] };
  if (!support.panels.includes(text(panel.type)))
    return { blocking: [`the panel type "${text(panel.type)}"`], ignored: [] };
  if (panel.type === "text") return { blocking: [], ignored: [] };
  const targets = targetsOf(panel);
  const steps = objects(panel.transformations).filter(({ disabled }) => disabled !== true);
  const overrides = objects(get(panel, "fieldConfig.overrides"));
  const properties = overrides.flatMap((override) => objects(override.properties));
  const values = (path: string, inner = ""): string[] =>
    [
      get(panel, `fieldConfig.defaults.${path}`),
      ...properties.filter(({ id }) => id === path).map(({ value }) => value),
    ].map((value) => text(inner ? get(value, inner) : value));
  const named = (kind: string, names: string[], isKnown: (name: string) => unknown): string[] =>
    unique(names)
      .filter((name) => !isKnown(name))
      .map((name) => `the ${kind} "${name}"`);
  const isAmong =
    (known: string[]) =>
    (name: string): boolean =>
      known.includes(name);
  const blocking = [
    ...named(
      "data source",
      targets.map((target) => sourceOf(model, panel, target)),
      isAmong(support.datasources),
    ),
    ...named(
      "query format",
      targets.map(({ format }) => text(format)),
      isAmong(["", ...support.queryFormats]),
    ),
    ...named(
      "variable format",
      [
        ...formatsIn(JSON.stringify(targets.map(({ expr }) => expr))),
        ...formatsIn(JSON.stringify(steps)).filter((format) => !Object.hasOwn(DATE_FORMATS, format)),
      ],
      isAmong(support.variableFormats),
    ),
    ...steps.flatMap(problemOfTransformation),
    ...named(
      "calculation",
      [...texts(get(panel, "options.reduceOptions.calcs")), ...texts(get(panel, "options.legend.calcs"))],
      isAmong(support.calculations),
    ),
    ...named(
      "override matcher",
      overrides.map(({ matcher }) => text(get(matcher, "id"))),
      isAmong(support.matchers),
    ),
    ...named("x-axis mode", [text(get(panel, "xaxis.mode"))], isAmong(["", ...support.xAxisModes])),
    ...named(
      "relative time",
      [text(panel.timeFrom), text(panel.timeShift)],
      (time) => !time || time.includes("$") || secondsIn(time.replace(/^now-/, "")),
    ),
  ];
  const ignored = [
    ...named("unit", values("unit"), isKnownUnit).map((unit) => `${unit}, which is written after the number`),
    ...named("colour scheme", values("color", "mode"), isAmong(COLOR_MODES)),
    ...named("axis scale", values("custom.scaleDistribution", "type"), isAmong(["", "linear", "log"])),
    ...named(
      "cell type",
      [...values("custom.cellOptions", "type"), ...values("custom.displayMode")],
      isAmong(CELL_TYPES),
    ),
    ...linkFormatsOf([panel.links, get(panel, "fieldConfig.defaults.links"), ...properties.map(({ value }) => value)]),
    ...(values("custom.fillBelowTo").some(Boolean) ? ["the fill between two series"] : []),
    ...(get(panel, "options.footer.show") ? ["the table's footer"] : []),
    ...(get(panel, "options.showPercentChange") ? ["the percent change"] : []),
    ...(objects(panel.timeRegions).length > 0 ? ["time regions"] : []),
    ...(panel.nullPointMode === "null as zero" && panel.type === "timeseries" && panel.yaxes
      ? ["missing values as zero"]
      : []),
    ...(panel.alert ? ["the panel's alert"] : []),
  ];
  return { blocking, ignored };
}

/** Why a variable cannot be used; undefined if it can. */
export function problemOfVariable(model: Json, variable: Json): string | undefined {
  if (!support.variables.includes(text(variable.type))) return `the variable type "${text(variable.type)}"`;
  const source = variable.type === "query" ? sourceOf(model, variable) : "prometheus";
  return support.datasources.includes(source) ? undefined : `the data source "${source}"`;
}

/** One line for each panel, variable or setting that is affected. */
export function unsupportedIn(model: Json): string[] {
  const panels = allPanels(model).flatMap((panel) => {
    const { blocking, ignored } = supportOf(model, modernize(panel));
    const name = `Panel "${text(panel.title) || text(panel.id)}"`;
    if (blocking.length > 0) return [`${name} is not drawn: ${blocking.join(", ")}`];
    return ignored.length > 0 ? [`${name} is drawn without ${ignored.join("; ")}`] : [];
  });
  const variables = variablesOf(model).flatMap((variable) => {
    const problem = problemOfVariable(model, variable);
    return problem ? [`Variable "${text(variable.name)}" has no effect: ${problem}`] : [];
  });
  const annotations = objects(get(model, "annotations.list")).filter(
    ({ builtIn, enable }) => !builtIn && enable !== false,
  );
  const { from, to } = object(model.time);
  return unique([
    ...panels,
    ...variables,
    ...linkFormatsOf([model.links]).map((format) => `A link is shown without ${format}`),
    ...annotations.map(({ name }) => `Annotation "${text(name)}" is not drawn`),
    ...(defaultRange(model) ? [] : [`The time range "${text(from)}" to "${text(to)}" is replaced by the last 6 hours`]),
    ...(["", "browser"].includes(text(model.timezone))
      ? []
      : [`The time zone "${text(model.timezone)}" is replaced by the browser's`]),
  ]);
}

/** The variable formats in these lists of links that are not supported. */
function linkFormatsOf(lists: unknown[]): string[] {
  const formats = lists.flatMap(objects).flatMap(({ url }) => formatsIn(text(url)));
  return unique(formats)
    .filter((format) => !support.variableFormats.includes(format) && !Object.hasOwn(DATE_FORMATS, format))
    .map((format) => `the variable format "${format}"`);
}

function problemOfTransformation(transformation: Json): string[] {
  if (!support.transformations.includes(text(transformation.id)))
    return [`the transformation "${text(transformation.id)}"`];
  // A trial run finds the modes that are not supported.
  try {
    transform([[{ name: "", type: "number", refId: "", values: [] }]], [transformation]);
    return [];
  } catch (error) {
    return [error instanceof UnsupportedError ? error.feature : (error as Error).message];
  }
}

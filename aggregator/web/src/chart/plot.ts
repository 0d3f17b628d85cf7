// Configures uPlot, and draws the shades, markers and thresholds on its canvas.
import uPlot from "uplot";
import { formatTime, formatValue, type Unit } from "../format";
import { color } from "../theme";
import { setTimeRange } from "../time-range";
import { colorName, type ChartData, type ChartStyle } from "./model";

export const FONT = "11px system-ui, sans-serif";
export const BINARY_STEPS = Array.from({ length: 60 }, (_, power) => 2 ** power);
const WHOLE_STEPS = Array.from({ length: 15 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat();
const BARS = uPlot.paths.bars?.({ align: 1, size: [0.85, Infinity] });

/** `current` returns the chart's latest properties, which change without a new plot. */
export function options(current: () => ChartData & ChartStyle, onCursor: (plot: uPlot) => void): uPlot.Options {
  const { lines, unit = "number", height = 180, bars } = current();
  const axis = {
    stroke: color("muted"),
    font: FONT,
    ticks: { show: false },
    grid: { stroke: color("grid"), width: 1 },
  };
  const series = lines.map((line, index): uPlot.Series => {
    const stroke = color(colorName(line, index));
    if (bars) return { fill: stroke, width: 0, paths: BARS, points: { show: false } };
    return {
      stroke,
      fill: lines.length <= 2 ? `${stroke}22` : undefined,
      width: 1.5,
      points: { show: false, filter: isolatedPoints, size: 4, fill: stroke },
    };
  });
  return {
    width: 100,
    height,
    padding: [10, 26, 0, 0],
    legend: { show: false },
    cursor: {
      ...(bars && { points: { show: false } }),
      y: false,
      sync: { key: "charts" },
      drag: { setScale: false },
      bind: { dblclick: () => () => null },
    },
    series: [{}, ...series],
    scales: {
      x: { range: () => [current().from, current().to] },
      y: { range: (_, min, max) => valueRange(current(), min, max) },
    },
    axes: [
      { ...axis, size: 26, space: 64, values: (_, ticks, __, ___, step) => ticks.map((tick) => timeTick(tick, step)) },
      {
        ...axis,
        size: (_, labels) => 14 + 6.5 * Math.max(5, ...(labels ?? []).map((label) => label.length)),
        incrs: unit.startsWith("bytes") ? BINARY_STEPS : bars ? WHOLE_STEPS : undefined,
        values: (_, ticks) => valueTicks(ticks, unit),
      },
    ],
    hooks: {
      drawAxes: [(plot) => drawShades(plot, current())],
      draw: [(plot) => drawLines(plot, current()), publishArea],
      setCursor: [onCursor],
      setSelect: [zoom],
    },
  };
}

/** Gives the position of the plot area to the change marks, which are in the same figure. */
export function publishArea({ root, over }: uPlot): void {
  const style = root.closest("figure")?.style;
  for (const side of ["top", "left", "width", "height"] as const)
    style?.setProperty(`--plot-${side}`, over.style[side]);
}

/** Makes the selection the page's time range. */
export function zoom(plot: uPlot): void {
  const { left, width } = plot.select;
  plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
  // Synchronised charts repeat the selection, without an event.
  if (width < 5 || !plot.cursor.event) return;
  setTimeRange({ from: plot.posToVal(left, "x"), to: plot.posToVal(left + width, "x") });
}

function valueRange(style: ChartStyle, min: number | null, max: number | null): uPlot.Range.MinMax {
  const values = [min, max, style.fit ? null : 0, ...(style.thresholds ?? []).map(({ value }) => value)];
  const known = values.filter((value) => value !== null);
  const [low, high] = known.length > 0 ? [Math.min(...known), Math.max(...known)] : [0, 1];
  if (style.max !== undefined && high <= style.max) return [low, style.max];
  const margin = (high - low) * 0.1 || Math.abs(high) * 0.1 || 1;
  return [low === 0 ? 0 : low - margin, high + margin];
}

/** Three digits cannot tell the ticks of a narrow range apart. */
function valueTicks(ticks: number[], unit: Unit): string[] {
  const labels = ticks.map((tick) => formatValue(tick, unit));
  return new Set(labels).size === labels.length ? labels : ticks.map((tick) => String(Number(tick.toPrecision(12))));
}

export function timeTick(seconds: number, step: number): string {
  const text = formatTime(seconds);
  if (step >= 86_400 || (step >= 60 && text.endsWith("00:00:00"))) return text.slice(5, 10);
  return text.slice(11, step >= 60 ? 16 : 19);
}

/** A sample between two gaps has no line, and would be invisible. */
export function isolatedPoints(plot: uPlot, series: number): number[] | null {
  const values = plot.data[series] as (number | null)[];
  const has = (index: number): boolean => typeof values[index] === "number";
  const found = [...values.keys()].filter((index) => has(index) && !has(index - 1) && !has(index + 1));
  return found.length > 0 ? found : null;
}

function drawShades(plot: uPlot, { shades = [], from, to }: ChartData & ChartStyle): void {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.globalAlpha = 0.18;
  for (const shade of shades.filter((shade) => shade.to > from && shade.from < to)) {
    const [left = 0, right = 0] = [Math.max(shade.from, from), Math.min(shade.to, to)].map((time) =>
      plot.valToPos(time, "x", true),
    );
    ctx.fillStyle = color(`${shade.tone}-solid`);
    ctx.fillRect(left, bbox.top, Math.max(right - left, 2), bbox.height);
  }
  ctx.restore();
}

function drawLines(plot: uPlot, { markers = [], thresholds = [], from, to }: ChartData & ChartStyle): void {
  const { ctx, bbox } = plot;
  const [scale, right] = [devicePixelRatio, bbox.left + bbox.width];
  const stroke = (tone: string, [x0, y0, x1, y1]: [number, number, number, number]): void => {
    ctx.strokeStyle = ctx.fillStyle = color(tone);
    ctx.beginPath();
    ctx.moveTo(x0, y0);
    ctx.lineTo(x1, y1);
    ctx.stroke();
  };
  ctx.save();
  ctx.font = FONT.replace("11", String(11 * scale));
  ctx.lineWidth = scale;
  ctx.setLineDash([4 * scale, 4 * scale]);
  ctx.textBaseline = "top";
  for (const { value, label } of thresholds) {
    const y = plot.valToPos(value, "y", true);
    stroke("bad", [bbox.left, y, right, y]);
    ctx.textAlign = "left";
    ctx.fillText(label, bbox.left + 4 * scale, y - 13 * scale);
  }
  const visible = markers.filter(({ at }) => at >= from && at <= to);
  visible.forEach(({ at, label }, index) => {
    const x = plot.valToPos(at, "x", true);
    stroke("text", [x, bbox.top, x, bbox.top + bbox.height]);
    const fits = x + ctx.measureText(label).width + 8 * scale < right;
    ctx.textAlign = fits ? "left" : "right";
    ctx.fillText(label, x + (fits ? 4 : -4) * scale, bbox.top + (2 + (index % 4) * 13) * scale);
  });
  ctx.restore();
}

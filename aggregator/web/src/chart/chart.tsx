// A line or bar chart with a tooltip and a legend. Dragging over it zooms every chart on the page.
import "uplot/dist/uPlot.min.css";
import "./chart.css";
import type { JSX } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { formatTime, formatValue } from "../format";
import { theme } from "../theme";
import { ChangeMarks } from "./change-marks";
import { colorName, lastValue, stack, total, withoutBlanks, type ChartData, type ChartStyle } from "./model";
import { options } from "./plot";

type Props = ChartData & ChartStyle;

interface Cursor {
  index: number;
  time: number;
  x: number;
  isLeft: boolean;
}

const TOOLTIP_LINES_MAX = 10;

export function Chart(props: Props): JSX.Element {
  const { times, unit, height = 180, bars } = props;
  const lines = useMemo(() => withoutBlanks(props), [props]);
  const [host, plot, latest] = [useRef<HTMLDivElement>(null), useRef<uPlot | null>(null), useRef(props)];
  const [cursor, setCursor] = useState<Cursor | null>(null);
  const [picked, setPicked] = useState<string | null>(null);
  const only = lines.some(({ name }) => name === picked) ? picked : null;
  const currentTheme = theme.value;
  const colors = lines.map(colorName).join();
  latest.current = props;

  useLayoutEffect(() => {
    const element = host.current;
    if (!element) return;
    const moved = ({ cursor: { idx, left = -1 }, over, root }: uPlot): void => {
      if (typeof idx !== "number" || left < 0 || !root.matches(":hover")) return setCursor(null);
      const x = left + over.offsetLeft;
      const time = created.posToVal(left, "x");
      const index = bars ? latest.current.times.findLastIndex((start) => start <= time) : idx;
      setCursor({ index, time, x, isLeft: x > root.clientWidth / 2 });
    };
    const config = options(() => latest.current, moved);
    const created = new uPlot({ ...config, width: element.clientWidth }, undefined, element);
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height }));
    observer.observe(element);
    plot.current = created;
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [host, plot, latest, colors, bars, unit, height, currentTheme]);

  // Also redraws the overlays, so it runs whenever the parent renders, but not when the cursor moves.
  useLayoutEffect(() => {
    const shown = lines.map(({ name, values }) => (only === null || name === only ? values : values.map(() => null)));
    plot.current?.setData([times, ...(bars ? stack(shown) : shown)]);
  }, [plot, props, times, lines, bars, only, currentTheme]);

  return (
    <figure class="chart">
      <div ref={host} role="img" aria-label={props.label} style={{ height: `${height}px` }} />
      <ChangeMarks from={props.from} to={props.to} />
      {lines.length === 0 && <p class="no-data muted">No data in this time range</p>}
      {cursor && <Tooltip {...props} lines={lines} cursor={cursor} only={only} />}
      <Legend {...props} lines={lines} only={only} onPick={(name) => setPicked(name === only ? null : name)} />
    </figure>
  );
}

function Tooltip({
  cursor,
  only,
  times,
  lines,
  unit,
  shades = [],
}: Props & { cursor: Cursor; only: string | null }): JSX.Element {
  const rows = lines
    .map((line, index) => ({
      name: line.name,
      color: colorName(line, index),
      value: line.values[cursor.index] ?? null,
    }))
    .filter(({ name, value }) => value !== null && (only === null || name === only))
    .sort((a, b) => (b.value ?? 0) - (a.value ?? 0));
  const periods = shades.filter(({ from, to }) => from <= cursor.time && cursor.time <= to);
  return (
    <div class={cursor.isLeft ? "tooltip left" : "tooltip"} style={{ left: `${cursor.x}px` }} role="tooltip">
      <strong>{formatTime(times[cursor.index] ?? cursor.time)}</strong>
      {periods.map(({ label, tone }, index) => (
        <div key={index} class={`text ${tone}`}>
          {label}
        </div>
      ))}
      {rows.slice(0, TOOLTIP_LINES_MAX).map(({ name, color, value }, index) => (
        <div key={index} class="entry">
          <Swatch color={color} />
          <span>{name}</span>
          <b>{formatValue(value, unit)}</b>
        </div>
      ))}
      {rows.length > TOOLTIP_LINES_MAX && <div class="muted">and {rows.length - TOOLTIP_LINES_MAX} more</div>}
    </div>
  );
}

function Legend(props: Props & { only: string | null; onPick: (name: string) => void }): JSX.Element {
  const { lines, unit, only, onPick, shades = [], from, to } = props;
  const visible = shades.filter((shade) => shade.to > from && shade.from < to);
  return (
    <figcaption class="legend">
      {lines.map((line, index) => (
        <button
          key={index}
          type="button"
          class="entry"
          title={line.name}
          aria-pressed={line.name === only}
          onClick={() => onPick(line.name)}
        >
          <Swatch color={colorName(line, index)} />
          <span>{line.name}</span>
          {line.note && <small class="muted">{line.note}</small>}
          <b>{formatValue(props.bars ? total(line) : lastValue(line, props), unit)}</b>
        </button>
      ))}
      {[...new Map(visible.map(({ label, tone }) => [label, tone]))].map(([label, tone]) => (
        <span key={label} class="entry">
          <i class={`shade ${tone}`} />
          <span>{label}</span>
        </span>
      ))}
    </figcaption>
  );
}

function Swatch({ color }: { color: string }): JSX.Element {
  return <i style={{ background: `var(--${color})` }} />;
}

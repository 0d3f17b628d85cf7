// The state timeline: a bar for each series, in the colours of its values.
import type { JSX } from "preact";
import { ChangeMarks } from "../../chart/change-marks";
import { formatTime } from "../../format";
import { colorOf, show, stepsOf, type Shown } from "../display";
import { clamp, get, objects } from "../json";
import { linesOf, type Line } from "./lines";
import { axisOf, type ViewProps } from "./view";

interface Period extends Shown {
  from: number;
  to: number;
}

export function StateTimeline(props: ViewProps): JSX.Element {
  const { frames, data } = props;
  const { times, lines } = linesOf(frames);
  const rows = lines.map((line) => ({ name: line.field.title, periods: periodsOf(line, times, data.to) }));
  const states = new Map(rows.flatMap(({ periods }) => periods.map(({ text, color }) => [text, color])));
  const percent = (time: number): number => clamp((100 * (time - data.from)) / (data.to - data.from), 0, 100);
  return (
    <figure class="chart dash-chart">
      <div class="dash-bars dash-timeline" tabIndex={0}>
        {rows.map(({ name, periods }, index) => (
          <div key={index} class="dash-bar">
            <span class="truncate" title={name}>
              {name}
            </span>
            <span class="dash-track" role="img" aria-label={`${name}: ${periods.at(-1)?.text ?? "no data"}`}>
              {periods.map(({ from, to, text, color }) => (
                <span
                  key={from}
                  title={`${text}: ${formatTime(from)} to ${formatTime(to)}`}
                  style={{ left: `${percent(from)}%`, width: `${percent(to) - percent(from)}%`, background: color }}
                />
              ))}
            </span>
          </div>
        ))}
        <ChangeMarks {...axisOf(props)} />
      </div>
      <figcaption class="legend">
        {[...states].slice(0, 20).map(([text, color]) => (
          <span key={text} class="entry">
            <i style={{ background: color }} />
            <span>{text}</span>
          </span>
        ))}
        <span class="muted dash-span">
          {formatTime(data.from)} to {formatTime(data.to)}
        </span>
      </figcaption>
    </figure>
  );
}

function periodsOf({ field, values }: Line, times: number[], end: number): Period[] {
  // Without mappings, the states are the ranges between the thresholds.
  const isByThreshold =
    get(field.config, "color.mode") === "thresholds" &&
    objects(field.config.mappings).length === 0 &&
    stepsOf(field).length > 1;
  const stateOf = (value: number): Shown => {
    if (!isByThreshold) return show(field, value);
    const steps = stepsOf(field);
    const at = steps.findLastIndex((step) => value >= step.value);
    return {
      text: `${at > 0 ? "≥" : "<"} ${show(field, steps[Math.max(at, 1)]?.value ?? null).text}`,
      color: colorOf(field, value),
    };
  };
  const periods: Period[] = [];
  values.forEach((value, index) => {
    if (value === null) return;
    const [from = 0, to = end, last] = [times[index], times[index + 1], periods.at(-1)];
    const state = last && value === values[index - 1] ? last : stateOf(value);
    if (last?.to === from && last.text === state.text) last.to = to;
    else periods.push({ ...state, from, to });
  });
  return periods;
}

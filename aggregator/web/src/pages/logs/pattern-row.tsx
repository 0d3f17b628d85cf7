// One log pattern in a `pattern-list`, as the log views and an alert's page show it.
import "./patterns.css";
import type { ComponentChildren, JSX } from "preact";
import { Status } from "../../components/status";
import { count } from "../../format";
import { styleOf } from "./levels";
import { printable } from "./log-text";

export interface Pattern {
  pattern: string;
  example: string;
  level: string;
  count: number;
  trend: string;
}

interface Props {
  of: Pattern;
  /** Leads to its lines. */
  link?: string;
  /** Further facts, after the count. */
  notes: ComponentChildren;
  children?: ComponentChildren;
}

export function PatternRow({ of, link, notes, children }: Props): JSX.Element {
  const parts = printable(of.pattern).split(/(<_>)/);
  return (
    <li class={styleOf(of.level).tone}>
      <div>
        <a class="mono clamp" href={link} title={printable(of.example)}>
          {parts.map((part, index) => (index % 2 ? <var key={index}>{part}</var> : part))}
        </a>
        <p class="row muted">
          <PatternCount of={of} />
          {of.level !== "unknown" && of.level && <span class="text">{printable(of.level)}</span>}
          {notes}
        </p>
      </div>
      {children}
    </li>
  );
}

/** The number of lines and their trend. */
export function PatternCount({ of: { count: lines, trend } }: { of: Pattern }): JSX.Element {
  const isUnusual = trend === "new" || trend === "surging";
  return (
    <>
      <b class="pattern-count">{count(lines, "line")}</b>
      {isUnusual ? <Status value={trend} tone={trend === "new" ? "info" : "warn"} /> : trend && <span>{trend}</span>}
    </>
  );
}

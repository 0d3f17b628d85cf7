// What the node was doing when an alert began.
import type { JSX } from "preact";
import { secondsOf } from "../../clock";
import { Facts, Panel } from "../../components/layout";
import { Table, type Column } from "../../components/table";
import { formatTime, formatValue, type Unit } from "../../format";
import { href } from "../../route";
import { EvidenceLogs } from "../logs/logs";
import type { AlertDetail } from "./detail";
import { Sentence } from "./rich-text";

type Snapshot = AlertDetail["evidence"][number];
type Program = Snapshot["programs"][number];

const LOG_MARGIN_S = 60;
/** A statistic is the mean of this many last values, as in notifications and bottlenecks. */
const MEAN_VALUES = 10;

const STATISTICS: Record<string, string> = {
  cpu_busy_percent: "CPU busy",
  memory_used_percent: "Memory used",
  disk_busy_percent: "Disk busy",
  load1: "Load",
};

const COLUMNS: Column<Program>[] = [
  {
    title: "Process",
    cell: ({ name, pid, command }) => (
      <div class="alert-text">
        <bdi>{name}</bdi> <span class="muted">{pid}</span>
        {command && <code class="muted advice">{command}</code>}
      </div>
    ),
    sortBy: ({ name }) => name,
  },
  { title: "User", class: "wide-only", cell: ({ user }) => user },
  {
    title: "CPU",
    class: "number",
    cell: (it) => formatValue(it.cpu_percent, "percent"),
    sortBy: (it) => it.cpu_percent ?? 0,
  },
  {
    title: "Memory",
    class: "number",
    cell: (it) => formatValue(it.memory_bytes, "bytes"),
    sortBy: (it) => it.memory_bytes ?? 0,
  },
];

/** Without `showsLines`, the error lines are collapsed, because the page has them in groups. */
export function Evidence({ alert, showsLines }: { alert: AlertDetail; showsLines: boolean }): JSX.Element | null {
  const [latest, ...others] = alert.evidence.toReversed();
  // A recent snapshot is used again when the alert fires.
  const earlier = others.filter(({ sampled }) => sampled !== latest?.sampled);
  if (!latest && !alert.annotations.evidence) return null;
  return (
    <Panel title="Evidence">
      {latest && latest.node === alert.labels.location && (
        <p>This is the state of {latest.node}, which ran the check. The service may run elsewhere.</p>
      )}
      {latest ? <SnapshotView snapshot={latest} showsLines={showsLines} /> : <pre>{alert.annotations.evidence}</pre>}
      {earlier.map((snapshot) => (
        <details key={snapshot.timestamp}>
          <summary>Earlier, at {formatTime(secondsOf(snapshot.sampled))}</summary>
          <SnapshotView snapshot={snapshot} showsLines={showsLines} />
        </details>
      ))}
    </Panel>
  );
}

function SnapshotView({ snapshot, showsLines }: { snapshot: Snapshot; showsLines: boolean }): JSX.Element {
  const { node, timestamp, error_lines: lines = [] } = snapshot;
  const times = [timestamp, ...lines.map((line) => line.timestamp)].map(secondsOf);
  const range = {
    from: Math.floor(Math.min(...times)) - LOG_MARGIN_S,
    to: Math.ceil(Math.max(...times)) + LOG_MARGIN_S,
  };
  return (
    <div class="stack">
      <HostState snapshot={snapshot} />
      {lines.length > 0 && (
        <details open={showsLines}>
          <summary>Last error lines of {node}</summary>
          <div class="stack">
            <EvidenceLogs key={timestamp} lines={lines} />
            <a href={href(["nodes", node], { tab: "logs", ...range })}>All lines around them</a>
          </div>
        </details>
      )}
    </div>
  );
}

function HostState({ snapshot }: { snapshot: Snapshot }): JSX.Element {
  const { node, programs, mounts, curves } = snapshot;
  const { bottlenecks, recommendations, performance_score: score } = snapshot.performance_analysis.results;
  const time = formatTime(secondsOf(snapshot.sampled));
  const statistics = Object.entries(STATISTICS).map(([name, label]) => {
    const values = (curves[name] ?? []).slice(-MEAN_VALUES).filter((value) => value !== null);
    const sum = values.reduce((total, value) => total + value, 0);
    return [label, values.length > 0 && formatValue(sum / values.length, unitOf(name))] as const;
  });
  const findings = bottlenecks.map(({ measure, value, threshold }) => {
    const name = measure.replace(/_percent$/, "").replaceAll("_", " ");
    const [is, limit] = [value, threshold].map((number) => formatValue(number, unitOf(measure)));
    return `${name.replace("cpu", "CPU")} ${is} (threshold ${limit})`;
  });
  const disks = mounts.map(({ path, used_percent: used, read_only: isReadOnly, failing }) => {
    const problems = [used && `${formatValue(used, "percent")} full`, isReadOnly && "read-only", failing && "failing"];
    return `${path}: ${problems.filter(Boolean).join(", ")}`;
  });
  return (
    <div class="grid fit">
      <div class="stack">
        <p class="muted">
          {snapshot.snapshot_type === "live"
            ? `${node} at ${time}, around when the alert ${snapshot.occasion === "pending" ? "began" : "fired"}.`
            : `${node} did not respond. This is its last known state, from ${time}.`}
        </p>
        <Facts
          items={[
            ["Bottlenecks", lines(findings, "text bad") ?? (typeof score === "number" && "None found")],
            ["Advice", lines(recommendations)],
            ["File systems", lines(disks)],
            ...statistics,
          ]}
        />
      </div>
      {programs.length > 0 && (
        <div class="stack">
          <Table
            label="Top processes"
            rows={programs}
            columns={COLUMNS.filter(({ title }) => title !== "User" || programs.some(({ user }) => user))}
            keyOf={(it) => `${it.pid} ${it.name}`}
            pageSize={6}
          />
        </div>
      )}
    </div>
  );
}

function lines(texts: string[], kind?: string): JSX.Element[] | undefined {
  if (texts.length === 0) return undefined;
  return texts.map((text) => (
    <p key={text} class={kind}>
      <Sentence text={text} />
    </p>
  ));
}

function unitOf(measure: string): Unit {
  return measure.endsWith("_percent") ? "percent" : "number";
}

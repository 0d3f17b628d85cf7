// Queries to start from. They need only the agent's own metrics.
import type { JSX } from "preact";
import { href } from "../../route";

const EXAMPLES = {
  "Which nodes are up": "quorate_node_up",
  "Busiest CPUs, in percent": 'topk(5, 100 * (1 - avg by (node) (rate(node_cpu_seconds_total{mode="idle"}[3m]))))',
  "Memory in use, in percent": "100 * (1 - node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes)",
  "Fullest file systems, in percent": "topk(5, 100 * (1 - node_filesystem_avail_bytes / node_filesystem_size_bytes))",
  "Network bytes received per second":
    'sum by (node) (rate(node_network_receive_bytes_total{device!="lo"}[3m]) unless quorate_network_stacked)',
  "Failures that each quorum survives": "quorate_quorum_margin",
};

export function Examples(): JSX.Element {
  return (
    <>
      <div class="grid">
        {Object.entries(EXAMPLES).map(([title, expr]) => (
          <a key={title} class="card" href={href(["explore"], { expr })}>
            <strong>{title}</strong>
            <code class="muted">{expr}</code>
          </a>
        ))}
      </div>
      <p class="muted wide-only">
        Enter runs the query, Shift+Enter adds a line, and Ctrl+Space suggests metrics, labels and functions.
      </p>
    </>
  );
}

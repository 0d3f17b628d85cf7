// Draws the map, with arrows from clients on the left to their servers.
import type { JSX } from "preact";
import type { Data } from "../../api/client";
import { toneOf } from "../../components/status";
import { hrefWith } from "../../route";
import { printable } from "../logs/log-text";
import { layersOf } from "./layers";

export type DependencyMap = Data<"/api/v1/map">;
export type Vertex = DependencyMap["vertices"][number];
export type Edge = DependencyMap["edges"][number];

interface Point {
  x: number;
  y: number;
}

const BOX = { width: 176, height: 48 };
const STEP = { x: 264, y: 76 };
const MARGIN = 20;

const nameOf = ({ service }: Vertex): string => printable(service) || "unknown program";
const whereOf = ({ node, outside, kind }: Vertex): string => node || (outside ? "outside" : kind);
const isBroken = (state: string): boolean => ["hanging", "failing"].includes(state);
const shorten = (text: string, max: number): string => (text.length > max ? `${text.slice(0, max - 1)}…` : text);

export const titleOf = (vertex: Vertex): string => `${nameOf(vertex)} (${whereOf(vertex)})`;
export const focusOn = ({ node, service }: Vertex): string => hrefWith({ node, service });

/** Omits the checks that pass, and those whose health their service's box shows. */
export function withoutChecks({ vertices, edges }: DependencyMap): DependencyMap {
  const health = new Map(vertices.map((vertex) => [vertex.id, vertex.health]));
  const linked = new Set(edges.flatMap(({ client, server, origin }) => (origin === "check" ? [] : [client, server])));
  const repeats = ({ client, server, origin }: Edge): boolean =>
    origin === "check" &&
    !linked.has(client) &&
    (health.get(client) === "up" || (linked.has(server) && health.get(client) === health.get(server)));
  const hidden = new Set(edges.filter(repeats).map(({ client }) => client));
  return {
    vertices: vertices.filter(({ id }) => !hidden.has(id)),
    edges: edges.filter(({ client }) => !hidden.has(client)),
  };
}

/** Vertices without an edge are left to the table. */
export function Graph({ vertices, edges }: DependencyMap): JSX.Element {
  const layers = layersOf([...new Set(edges.flatMap(({ client, server }) => [client, server]))], edges);
  const points = new Map<string, Point>();
  layers.forEach((layer, column) =>
    layer.forEach((id, row) => points.set(id, { x: MARGIN + column * STEP.x, y: MARGIN + row * STEP.y })),
  );
  const width = (layers.length - 1) * STEP.x + BOX.width + 2 * MARGIN;
  const height = Math.max(...layers.map((layer) => layer.length)) * STEP.y + MARGIN;
  // No healthy edge may run over a label.
  const brokenLast = [...edges].sort((a, b) => Number(isBroken(a.state)) - Number(isBroken(b.state)));
  return (
    <div class="panel scroll map" role="group" aria-label="Dependency graph" tabIndex={0}>
      <svg width={width} height={height}>
        {brokenLast.map(({ client, server, state }, index) => {
          const [from, to] = [points.get(client), points.get(server)];
          return from && to && <Arrow key={index} from={from} to={to} state={state} />;
        })}
        {vertices.map((vertex) => {
          const at = points.get(vertex.id);
          return at && <Box key={vertex.id} vertex={vertex} at={at} />;
        })}
      </svg>
    </div>
  );
}

function Box({ vertex, at: { x, y } }: { vertex: Vertex; at: Point }): JSX.Element {
  return (
    <a href={focusOn(vertex)} class={toneOf(vertex.health)} aria-label={`${titleOf(vertex)}: ${vertex.health}`}>
      <title>{titleOf(vertex)}</title>
      <rect x={x} y={y} rx={8} {...BOX} />
      <text x={x + 10} y={y + 20} class="map-name">
        {shorten(nameOf(vertex), 20)}
      </text>
      <text x={x + 10} y={y + 38}>{`${vertex.health} · ${shorten(whereOf(vertex), 13)}`}</text>
    </a>
  );
}

function Arrow({ from, to, state }: { from: Point; to: Point; state: string }): JSX.Element {
  const [x1, y1, x2, y2] = [from.x + BOX.width, from.y + BOX.height / 2, to.x, to.y + BOX.height / 2];
  const bend = (STEP.x - BOX.width) / 2;
  // An edge that passes other layers runs between their rows, or it would seem to end at their boxes.
  const lane = y1 + STEP.y / 2;
  const reach = x2 > x1 ? 2 * bend : 0;
  const isDirect = to.x - from.x === STEP.x;
  // Edges meet at their ends, so the label lies on the middle of its own, and along it.
  const [x, y] = [(x1 + x2) / 2, isDirect ? (y1 + y2) / 2 : lane];
  const degrees = isDirect ? (Math.atan2(y2 - y1, bend) * 180) / Math.PI : 0;
  const path = isDirect
    ? `C${x1 + bend},${y1} ${x2 - bend},${y2} ${x2},${y2}`
    : `C${x1 + 20},${y1} ${x1 + 20},${lane} ${x1 + reach},${lane} H${x2 - reach} C${x2 - 20},${lane} ${x2 - 24},${y2} ${x2},${y2}`;
  return (
    <g class={toneOf(state)} data-state={state}>
      <path d={`M${x1},${y1} ${path}`} />
      <polygon points={`${x2},${y2} ${x2 - 8},${y2 - 4} ${x2 - 8},${y2 + 4}`} />
      {isBroken(state) && (
        <g transform={`translate(${x} ${y}) rotate(${degrees})`}>
          <rect x={-29} y={-9} width={58} height={18} rx={9} />
          <text y={4} text-anchor="middle">
            {state}
          </text>
        </g>
      )}
    </g>
  );
}

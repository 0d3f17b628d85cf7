// Logs in, subscribes to updates and renders the state. The stream carries change notices and resource usage.
// Clusters, nodes, services and alerts are then fetched in full, so that a missed message cannot leave stale state.
//
//   enter ─→ listen ─→ read, draw ←─ message
//     │         ├─ no WebSocket ─→ read, draw ─→ listen again
//     │         └─ disconnected ─→ dim the page ─→ listen again
//     └─ no session ─→ show login instructions

import { LoggedOut, ask, enter, forget, leave, listen } from "./session.js";
import { drawAlerts, drawClusters, drawNodes, drawServices, drawUsage, titleOf, withAlerts } from "./draw.js";

const AGAIN_MS = 2000;
// Polling detects a connection that died silently, and refreshes the displayed times.
const READ_EVERY_MS = 10_000;
// Coalesces a burst of changes into one fetch.
const GATHER_MS = 200;

const byId = (id) => document.getElementById(id);
const usage = new Map();
const statuses = new Map();
let waiting = 0;

function tell(mark, text) {
  byId("connection").className = mark;
  byId("connection").textContent = text;
  document.body.classList.toggle("old", mark === "bad");
}

/** Shows when the connection was first lost, not when the last retry failed. */
function tellBroken() {
  if (byId("connection").className === "bad") return;
  tell("bad", `no connection since ${new Date().toLocaleTimeString()}, trying again`);
}

function showDoor(title, why) {
  document.title = "Quorate: log in";
  tell("", "not logged in");
  byId("state").hidden = byId("person").hidden = true;
  byId("sign-in").hidden = false;
  byId("sign-in").querySelector("h2").textContent = title;
  byId("sign-in").querySelector(".why").textContent = why;
}

async function read() {
  const paths = ["/api/v1/clusters", "/api/v1/nodes", "/api/v1/alerts", "/api/v1/services"];
  const [allClusters, nodes, { alerts }, services] = await Promise.all(paths.map((path) => ask("GET", path)));
  const clusters = withAlerts(allClusters, "cluster", alerts);
  drawClusters(byId("clusters"), clusters);
  drawAlerts(byId("alerts"), alerts);
  drawServices(byId("services"), services);
  drawNodes(byId("nodes"), withAlerts(nodes, "node", alerts), usage);
  document.title = titleOf(clusters);
  byId("state").hidden = false;
}

/** Schedules a fetch. Any failure closes the stream, which ends this connection attempt. */
function readSoon(socket) {
  clearTimeout(waiting);
  waiting = setTimeout(() => read().then(() => readLater(socket), () => socket.close()), GATHER_MS);
}

function readLater(socket) {
  if (socket.readyState === WebSocket.OPEN) waiting = setTimeout(() => readSoon(socket), READ_EVERY_MS);
}

/** Whether any of these services has a new status. Each run of a check sends a record, which is too often to fetch. */
function hasNewStatus(records) {
  const changed = records.filter(({ check_name: name, status }) => statuses.get(name) !== status);
  for (const { check_name: name, status } of changed) statuses.set(name, status);
  return changed.length > 0;
}

function hear(socket, { topic, record, records }) {
  if (topic === "services" && !hasNewStatus(records ?? [record])) return;
  if (topic !== "performance") return readSoon(socket);
  // Records with a type are applications' reports.
  for (const used of (records ?? [record]).filter(({ type }) => !type)) {
    usage.set(`${used.node} ${used.resource_type}`, used.usage_percent);
  }
  drawUsage(byId("nodes"), usage);
}

/** Runs until the stream ends for any reason. Returns whether it had opened. */
async function follow() {
  const socket = await listen();
  const ended = new Promise((resolve) => socket.addEventListener("close", resolve));
  let hasOpened = false;
  socket.addEventListener("open", () => {
    hasOpened = true;
    tell("good", "live");
  });
  socket.addEventListener("message", ({ data }) => hear(socket, JSON.parse(data)));
  await ended;
  clearTimeout(waiting);
  return hasOpened;
}

/** The fallback behind a proxy that does not pass WebSockets. Resource usage comes only from the stream. */
async function poll() {
  usage.clear();
  await read();
  tell("", "polling: no WebSocket connection");
}

async function run() {
  await enter();
  const { name, role } = await ask("GET", "/auth/session");
  byId("person").hidden = false;
  byId("person").querySelector("span").textContent = name === role ? name : `${name}, ${role}`;
  for (;;) {
    try {
      if (await follow()) tellBroken();
      else await poll();
    } catch (error) {
      if (error instanceof LoggedOut) throw error;
      tellBroken();
    }
    await new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
  }
}

function end(error) {
  if (!(error instanceof LoggedOut)) return showDoor("The request to the aggregator failed", error.message);
  forget();
  showDoor("You are not logged in", error.message);
}

byId("person").querySelector("button").addEventListener("click", async () => {
  await leave().catch(() => {});
  location.reload();
});
// Opening a new login link in the same tab changes only the URL fragment.
addEventListener("hashchange", () => location.reload());
run().catch(end);

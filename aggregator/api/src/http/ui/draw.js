// Renders state as DOM elements. Text from the aggregator is inserted as text, never as markup.

const QUORUM = {
  available: ["good", "is quorate"],
  at_risk: ["warn", "will lose quorum if one more node fails"],
  lost: ["bad", "has lost its quorum"],
  unknown: ["unknown", "has unknown quorum status: too many votes are unknown"],
  not_applicable: ["good", "has no voters"],
};
const HEALTH = { healthy: "good", degraded: "warn", unhealthy: "bad", unknown: "unknown" };
const SEVERITY = { info: "unknown", warning: "warn", high: "bad", critical: "bad" };
const SERVICE = { UP: "good", DEGRADED: "warn", PARTIAL: "warn", DOWN: "bad", UNKNOWN: "unknown" };
const MARKS = { good: "✔", warn: "▲", bad: "✖", unknown: "?" };
const WORST_FIRST = ["bad", "unknown", "warn", "good"];
// Above this many votes, only the count is shown.
const VOTES_MAX = 64;
const USED = { cpu: "CPU", memory: "Memory", disk: "Disk" };
const UNITS = [["d", 86400], ["h", 3600], ["min", 60], ["s", 1]];

const worse = (one, other) => (WORST_FIRST.indexOf(one) < WORST_FIRST.indexOf(other) ? one : other);
const markOfCluster = (cluster) => worse(QUORUM[cluster.quorum_status][0], cluster.mark ?? HEALTH[cluster.status]);
const many = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;

const isFiring = ({ status }) => status === "firing" || status === "acknowledged";

/** `Watchdog` and `DeadMansSwitch` always fire, to prove that notifications work. */
const isProblem = ({ name, severity }) => severity !== "info" && name !== "Watchdog" && name !== "DeadMansSwitch";

/** Turns the `healthy` nodes or clusters that have a firing alert into `alerting`, with the mark of the worst. */
export function withAlerts(items, label, alerts) {
  const marks = new Map();
  for (const { labels, annotations, severity } of alerts.filter(isFiring).filter(isProblem)) {
    const name = labels[label] ?? annotations[label];
    marks.set(name, worse(marks.get(name) ?? "warn", SEVERITY[severity] === "bad" ? "bad" : "warn"));
  }
  return items.map((item) => {
    const mark = item.status === "healthy" && marks.get(item.node ?? item.name);
    return mark ? { ...item, status: "alerting", mark } : item;
  });
}

/** A state with its duration. That of the alerts is in their own list. */
const lasting = (state, from) => (state === "alerting" ? state : `${state} for ${since(from)}`);

/** Elapsed time, in its largest unit. */
function since(text) {
  const seconds = Math.max(0, (Date.now() - Date.parse(text)) / 1000);
  const [unit, size] = UNITS.find(([, size]) => seconds >= size) ?? ["s", 1];
  return `${Math.floor(seconds / size)} ${unit}`;
}

/** Clones a template and fills in its mark, heading and detail. */
function fill(template, mark, text, detail) {
  const element = document.getElementById(template).content.firstElementChild.cloneNode(true);
  element.classList.add(mark);
  element.querySelector(".mark").textContent = MARKS[mark];
  element.querySelector(".text").textContent = text;
  element.querySelector(".detail").textContent = detail;
  return element;
}

function line(text) {
  const item = document.createElement("li");
  item.textContent = text;
  return item;
}

/** Replaces the content only if it changed, to preserve the user's scroll position and selection. */
function show(parent, children) {
  const next = document.createElement(parent.tagName);
  next.append(...children);
  if (next.innerHTML !== parent.innerHTML) parent.replaceChildren(...next.childNodes);
}

function headline({ name, quorum_status, status }) {
  const [, words] = QUORUM[quorum_status];
  return quorum_status === "available" ? `${name} ${words} and ${status}` : `${name} ${words}`;
}

function votesOf({ votes_total: total, votes_alive: alive, votes_unknown: unknown, votes_needed: needed }) {
  if (total > VOTES_MAX) return [];
  return Array.from({ length: total }, (_, at) => {
    const vote = document.createElement("i");
    vote.classList.toggle("there", at < alive);
    vote.classList.toggle("unsure", at >= alive && at < alive + unknown);
    vote.classList.toggle("last", at === needed - 1);
    return vote;
  });
}

function detailOf(cluster) {
  const { votes_total: total, votes_alive: alive, votes_needed: needed, margin } = cluster;
  const parts = [`${cluster.healthy_nodes} of ${many(cluster.total_nodes, "node")} respond`];
  if (total > 0) parts.push(`${alive} of ${many(total, "vote")} available, ${needed} needed`);
  if (margin > 0) parts.push(`tolerates ${many(margin, "more failure")}`);
  if (cluster.basis) parts.push(`voters counted by ${cluster.basis} only`);
  for (const { name, status, basis, leader } of cluster.quorums ?? []) {
    parts.push(`${name} ${status.replace("_", " ")}, from its ${basis}${leader && `, led by ${leader}`}`);
  }
  parts.push(lasting(cluster.status, cluster.since));
  return parts.join(" · ");
}

/** Renders the clusters. */
export function drawClusters(parent, clusters) {
  const one = (cluster) => {
    const element = fill("cluster", markOfCluster(cluster), headline(cluster), detailOf(cluster));
    element.querySelector(".votes").append(...votesOf(cluster));
    const reasons = cluster.mass_loss ? [cluster.mass_loss, ...cluster.reasons] : cluster.reasons;
    element.querySelector(".reasons").append(...reasons.map(line));
    return element;
  };
  const none = () => fill("cluster", "unknown", "No node is enrolled yet", "To add one, run quorate token create --join.");
  show(parent, clusters.length > 0 ? clusters.map(one) : [none()]);
}

/** The tab title: the worst current state, visible while the tab is in the background. */
export function titleOf(clusters) {
  const worst = clusters.toSorted((one, other) => order(markOfCluster(one), markOfCluster(other)))[0];
  return worst ? `${MARKS[markOfCluster(worst)]} ${headline(worst)}` : "Quorate";
}

function order(one, other) {
  return WORST_FIRST.indexOf(one) - WORST_FIRST.indexOf(other);
}

/** Renders the alerts that have fired and are not resolved. */
export function drawAlerts(section, alerts) {
  const active = alerts.filter(isFiring);
  const one = ({ annotations, name, severity, activeAt, ack, stale }) => {
    const parts = [severity, `for ${since(activeAt)}`];
    if (ack) parts.push(`acknowledged by ${[ack.acknowledged_by, ack.on_behalf_of].filter(Boolean).join(" for ")}`);
    if (stale) parts.push("stale: current state unknown");
    return fill("alert", SEVERITY[severity], annotations.summary || name, parts.join(" · "));
  };
  const none = line("No alert is active.");
  none.className = "none";
  show(section.querySelector("ul"), active.length > 0 ? active.map(one) : [none]);
}

function aboutService({ status, since: from, response_seconds: seconds, uptime: { "24h": day } = {} }) {
  const parts = [`${status} for ${since(from)}`];
  if (seconds !== undefined) parts.push(seconds < 1 ? `${Math.ceil(seconds * 1000)} ms` : `${seconds.toFixed(1)} s`);
  const period = day?.partial ? `since ${new Date(day.since).toLocaleString()}` : "in 24 h";
  // Rounded down, so that a service that was down never shows 100 %.
  if (day) parts.push(`${Math.floor(day.percent * 100) / 100} % up ${period}`);
  return parts.join(" · ");
}

/** Renders the services, worst first. The section is hidden if there are none. */
export function drawServices(section, services) {
  const sorted = services.toSorted((one, other) => order(SERVICE[one.status], SERVICE[other.status]));
  const one = (service) => {
    const element = fill("service", SERVICE[service.status], service.name, aboutService(service));
    if (service.reason) element.querySelector(".reasons").append(line(service.reason));
    return element;
  };
  section.hidden = services.length === 0;
  show(section.querySelector("ul"), sorted.map(one));
}

function markOfNode({ liveness, status, mark }) {
  if (liveness === "up") return mark ?? HEALTH[status];
  return { unknown: "unknown", suspect: "warn" }[liveness] ?? "bad";
}

function aboutNode({ liveness_detail: liveness, status, role, zone, cluster, maintenance, since: from }) {
  const state = liveness === "up" ? status : liveness.replace("_", " ");
  const parts = [lasting(state, from), cluster];
  if (role === "observer") parts.push("has no vote");
  if (zone) parts.push(`zone ${zone}`);
  if (maintenance) parts.push("in maintenance");
  return parts.join(" · ");
}

/** Renders the nodes, worst first. */
export function drawNodes(section, nodes, usage) {
  const sorted = nodes.toSorted((one, other) => order(markOfNode(one), markOfNode(other)));
  const one = (node) => {
    const element = fill("node", markOfNode(node), node.node, aboutNode(node));
    element.dataset.node = node.node;
    element.classList.toggle("alerting", node.status === "alerting");
    element.querySelector(".reasons").append(...node.reasons.map(line));
    return element;
  };
  section.querySelector("ul").replaceChildren(...sorted.map(one));
  drawUsage(section, usage);
}

/** Renders each node's resource usage. */
export function drawUsage(section, usage) {
  for (const element of section.querySelectorAll("[data-node]")) {
    const rows = Object.entries(USED).flatMap(([kind, name]) => {
      const percent = usage.get(`${element.dataset.node} ${kind}`);
      return typeof percent === "number" && element.matches(".alerting, :not(.bad)") ? bar(name, percent) : [];
    });
    element.querySelector("dl").replaceChildren(...rows);
  }
}

function bar(name, percent) {
  const [term, meter, value] = ["dt", "meter", "dd"].map((tag) => document.createElement(tag));
  term.textContent = name;
  Object.assign(meter, { min: 0, max: 100, low: 80, high: 95, optimum: 0, value: percent });
  meter.setAttribute("aria-label", name);
  value.textContent = `${Math.round(percent)} %`;
  return [term, meter, value];
}

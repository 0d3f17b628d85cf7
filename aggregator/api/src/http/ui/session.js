// The login session and authenticated requests. The token is stored only in this tab's sessionStorage. There is no
// cookie, so other sites cannot forge requests on behalf of the user.
//
//   link behind `#` ─POST /auth/session→ token ─POST /auth/ticket→ ticket ─→ /ws

// The aggregator's root, which is a sub-path behind some proxies. One host may serve several aggregators.
const BASE = new URL("../", import.meta.url);
const KEY = `quorate-session ${BASE.pathname}`;
// Longer than a healthy aggregator needs for any of these requests.
const PATIENCE_MS = 8000;

const SPENT = "This link has already been used or is more than a minute old.";

/** There is no valid session: the user needs a new login link. */
export class LoggedOut extends Error {}

/** Removes the login link from the URL, to keep it out of the browser history, and logs in with it. */
export async function enter() {
  const link = new URLSearchParams(location.hash.slice(1)).get("link");
  if (location.hash) history.replaceState(null, "", location.pathname);
  if (!link) return;
  try {
    const begun = await ask("POST", "/auth/session", JSON.stringify({ link }));
    sessionStorage.setItem(KEY, begun.token);
  } catch (error) {
    if (!(error instanceof LoggedOut)) throw error;
    // A used link that is reopened in the same tab still has its session.
    if (!sessionStorage.getItem(KEY)) throw new LoggedOut(SPENT);
  }
}

/** Sends a request to the aggregator and returns the response data. */
export async function ask(method, path, body) {
  const token = sessionStorage.getItem(KEY);
  if (!token && path !== "/auth/session") throw new LoggedOut("This tab has no session.");
  const headers = token ? { authorization: `Bearer ${token}` } : {};
  const signal = AbortSignal.timeout(PATIENCE_MS);
  const response = await fetch(new URL(`.${path}`, BASE), { method, body, headers, signal, cache: "no-store" });
  const answer = await response.json().catch(() => {
    throw new Error(`Got HTTP ${response.status} without JSON. Check the proxy in front of the aggregator.`);
  });
  if (response.status === 401) throw new LoggedOut(`Your session has ended: ${answer.error}.`);
  if (!response.ok) throw new Error(answer.error);
  return answer.data;
}

// Only the topics that the page shows. Performance analysis is not shown and is costly to compute.
const TOPICS = "cluster_health,node_failure,persistence_failure,alerts,escalations,performance";

/** Opens the stream of updates. */
export async function listen() {
  const { ticket } = await ask("POST", "/auth/ticket");
  const scheme = location.protocol === "https:" ? "wss:" : "ws:";
  return new WebSocket(`${scheme}//${BASE.host}${BASE.pathname}ws?ticket=${ticket}&topics=${TOPICS}`);
}

/** Ends the session locally and on the aggregator. */
export async function leave() {
  try {
    await ask("DELETE", "/auth/session");
  } finally {
    sessionStorage.removeItem(KEY);
  }
}

/** Discards an invalid session. */
export function forget() {
  sessionStorage.removeItem(KEY);
}

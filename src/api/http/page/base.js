// Builds elements and calls the API. All data reaches the page as text nodes, never as HTML.

export function el(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) node.addEventListener(name.slice(2), value);
    else if (name === "style") Object.assign(node.style, value);
    else if (value !== false) node.setAttribute(name, value === true ? "" : value);
  }
  node.append(...present(children));
  return node;
}

function present(children) {
  return children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false && child !== "");
}

// Replaces an element's content only if it differs, so that selections and the keyboard focus survive an update.
export function show(place, ...children) {
  const fresh = el("div", {}, children);
  if (place.shown === fresh.innerHTML) return false;
  place.shown = fresh.innerHTML;
  const key = place.contains(document.activeElement) && document.activeElement.dataset.key;
  const opened = [...place.querySelectorAll("details[open] > summary")].map((it) => it.dataset.key);
  fresh.querySelectorAll("summary").forEach((it) => opened.includes(it.dataset.key) && (it.parentNode.open = true));
  place.replaceChildren(...fresh.childNodes);
  if (key) [...place.querySelectorAll("[data-key]")].find((node) => node.dataset.key === key)?.focus();
  return true;
}

export const badge = (tone, text) => el("span", { class: `badge ${tone}` }, text);

export const note = (tone, ...children) => el("div", { class: `note ${tone}` }, children);

// Text in backticks is a command. A line breaks between its words, and never inside a flag.
export const prose = (text) => text.split("`").map((part, at) => (at % 2 ? el("code", {}, part.split(" ").map((word, n) => [n > 0 && " ", el("span", {}, word)])) : part));

export const reason = ({ sentence, remedy }) => [el("p", {}, prose(sentence)), remedy && el("p", { class: "muted" }, "Remedy: ", prose(remedy))];

export const time = (ms) => new Date(ms).toLocaleString(undefined, { timeZoneName: "short" });

export const FAULTS = { process: "mysqld dies", process_and_leader: "mysqld and the leader die", host: "the host is lost" };

export function duration(us) {
  if (us < 10_000) return `${(us / 1000).toFixed(1)} ms`;
  return us < 1_000_000 ? `${Math.round(us / 1000)} ms` : `${(us / 1_000_000).toFixed(2)} s`;
}

export const clusterPath = (name) => `v1/clusters/${encodeURIComponent(name)}`;

export class ApiError extends Error {
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

async function request(path, body, signal) {
  const token = sessionStorage.getItem("token");
  const headers = { ...(token && { Authorization: `Bearer ${token}` }), ...(body && { "Content-Type": "application/json" }) };
  const response = await fetch(path, { method: body ? "POST" : "GET", headers, body: body && JSON.stringify(body), signal });
  if (response.ok) return response;
  const error = await response.json().catch(() => ({ message: `The manager answered ${response.status}.` }));
  throw new ApiError(response.status, error.message);
}

export const api = async (path, body) => (await request(path, body)).json();

// Calls `onEvent` for each server-sent event until the stream ends. EventSource cannot send a token.
export async function listen(path, signal, onEvent) {
  const silence = new AbortController();
  let timer;
  const expectMore = () => {
    clearTimeout(timer);
    timer = setTimeout(() => silence.abort(), 6000);
  };
  expectMore();
  const response = await request(path, undefined, AbortSignal.any([signal, silence.signal]));
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    expectMore();
    const lines = (rest + chunk.value).split("\n");
    rest = lines.pop();
    const newest = lines.findLast((line) => line.startsWith("data:"));
    if (newest) onEvent(JSON.parse(newest.slice(5)));
  }
}

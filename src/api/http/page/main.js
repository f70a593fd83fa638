// Chooses the view by the URL's fragment, and keeps it fed with the status.

import { ApiError, get, listen } from "./api.js";
import { auditView } from "./audit.js";
import { note } from "./base.js";
import { clusterView } from "./cluster.js";
import { closeDialog, tellDialog } from "./dialog.js";
import { el, show } from "./dom.js";
import { banner, Evidence, groupLine } from "./evidence.js";
import { overview } from "./overview.js";

const [main, connection, signIn, identity, managers] = ["main", "#connection", "#sign-in", "#identity", "#managers"].map((it) => document.querySelector(it));
const session = { role: "viewer" };
const evidence = new Evidence();
let running;
let view;

function redraw() {
  if (!view) return;
  const status = evidence.status();
  connection.hidden = !status.doubt;
  show(connection, status.doubt && banner(status, evidence.links(session.manager)));
  show(managers, groupLine(status));
  if (status.clusters) view.update(status);
  tellDialog(status);
}

function replaceView(...content) {
  running.abort();
  view = undefined;
  connection.hidden = true;
  closeDialog();
  show(managers);
  main.replaceChildren(...content);
}

function askForToken() {
  const wasRefused = sessionStorage.getItem("token") !== null;
  sessionStorage.removeItem("token");
  session.role = "viewer";
  show(identity);
  signIn.hidden = true;
  const input = el("input", { type: "password", name: "token", autocomplete: "off", pattern: " *[!-~]+ *" });
  const onsubmit = (event) => {
    event.preventDefault();
    if (input.value.trim()) sessionStorage.setItem("token", input.value.trim());
    start();
  };
  replaceView(
    el("section", {}, el("h1", {}, "Sign in"),
      wasRefused && el("p", { role: "alert" }, note("critical", "The token is unknown, revoked or expired.")),
      el("p", { class: "muted" }, "An admin makes a token with: conclave token create NAME --role viewer"),
      el("form", { onsubmit }, el("label", {}, "Token", input), el("button", { class: "main" }, "Sign in"))),
  );
  input.focus();
}

// Behind a relay, each connection may lead to another manager.
async function identify(signal) {
  const found = await get("v1/identity").catch(() => null);
  if (!found || signal.aborted) return;
  Object.assign(session, found);
  show(identity, `${found.name} (${found.role})`);
  signIn.textContent = sessionStorage.getItem("token") ? "Sign out" : "Sign in";
  signIn.hidden = false;
  redraw();
}

async function start() {
  running?.abort();
  const { signal } = (running = new AbortController());
  const name = new URLSearchParams(location.hash.slice(2)).get("cluster");
  view = name ? clusterView(name, session) : location.hash === "#/audit" ? auditView() : overview();
  document.title = name ? `${name} · Conclave` : "Conclave";
  closeDialog();
  evidence.restart();
  main.replaceChildren(view.element);
  const query = new URLSearchParams(name ? { cluster: name } : { summary: true });
  while (!signal.aborted) {
    // A browser allows six connections to one host, so a hidden tab gives up its stream.
    if (document.hidden) await new Promise((resume) => document.addEventListener("visibilitychange", resume, { once: true }));
    if (signal.aborted) return;
    const hidden = new AbortController();
    document.addEventListener("visibilitychange", () => hidden.abort(), { once: true, signal });
    try {
      identify(signal);
      await listen(`v1/events?${query}`, AbortSignal.any([signal, hidden.signal]), (status) => {
        evidence.take(status);
        redraw();
        if (performance.getEntriesByName("shown").length === 0) performance.mark("shown");
      });
    } catch (error) {
      if (signal.aborted || hidden.signal.aborted) continue;
      if (error.status === 401) return askForToken();
      if (error instanceof ApiError && error.status < 429) return replaceView(note("critical", error.message));
    }
    evidence.lose();
    redraw();
    await new Promise((resume) => setTimeout(resume, 1000));
  }
}

signIn.addEventListener("click", () => {
  sessionStorage.removeItem("token");
  askForToken();
});
addEventListener("hashchange", () => {
  start();
  main.focus();
});
// A frozen manager and a cut network send nothing, not even an error.
setInterval(() => evidence.expire() && redraw(), 250);
document.addEventListener("visibilitychange", () => evidence.expire() && redraw());
start();

// Chooses the view by the URL's fragment, and keeps it fed with the status.

import { auditView } from "./audit.js";
import { api, ApiError, el, listen, note, show } from "./base.js";
import { clusterView } from "./cluster.js";
import { overview } from "./overview.js";

const main = document.querySelector("main");
const connection = document.querySelector("#connection");
const signIn = document.querySelector("#sign-in");
const session = { role: "viewer" };
let running;
// The pages of the other managers, at the same port.
let others = [];

function showGroup({ managers, leader }) {
  others = managers.filter((it) => it.role !== "silent").map((it) => it.address.replace(/:\d+$/, "")).filter((host) => host !== location.hostname);
  const silent = managers.filter((manager) => manager.role === "silent").length;
  const count = `${managers.length} managers${silent ? `, ${silent} silent` : ""}`;
  show(document.querySelector("#managers"), leader ? `${count}, manager ${leader} leads` : `${count}, no leader`);
}

function setConnected(isConnected) {
  connection.hidden = isConnected;
  const link = (host) => [" ", el("a", { href: `${location.protocol}//${host}${location.port && `:${location.port}`}/${location.hash}` }, host)];
  show(connection, !isConnected && ["This manager does not answer, so the page is out of date. Trying again.",
    others.length > 0 && " Other managers:", others.map(link)]);
  main.classList.toggle("stale", !isConnected);
}

function askForToken() {
  running.abort();
  setConnected(true);
  const wasRefused = sessionStorage.getItem("token") !== null;
  sessionStorage.removeItem("token");
  const input = el("input", { type: "password", name: "token", autocomplete: "off", pattern: " *[!-~]+ *" });
  const onsubmit = (event) => {
    event.preventDefault();
    if (input.value.trim()) sessionStorage.setItem("token", input.value.trim());
    start();
  };
  main.replaceChildren(
    el("section", {}, el("h1", {}, "Sign in"),
      wasRefused && el("p", { role: "alert" }, note("critical", "The token is unknown, revoked or expired.")),
      el("p", { class: "muted" }, "An admin makes a token with: conclave token create NAME --role viewer"),
      el("form", { onsubmit }, el("label", {}, "Token", input), el("button", { class: "main" }, "Sign in"))),
  );
  input.focus();
}

async function identify() {
  const { name, role } = await api("v1/identity");
  session.role = role;
  show(document.querySelector("#identity"), `${name} (${role})`);
  signIn.textContent = sessionStorage.getItem("token") ? "Sign out" : "Sign in";
  signIn.hidden = false;
}

async function start() {
  running?.abort();
  const { signal } = (running = new AbortController());
  const name = new URLSearchParams(location.hash.slice(2)).get("cluster");
  const view = name ? clusterView(name, session) : location.hash === "#/audit" ? auditView() : overview();
  document.title = name ? `${name} · Conclave` : "Conclave";
  main.replaceChildren(view.element);
  while (!signal.aborted) {
    // A browser allows six connections to one host, so a hidden tab gives up its stream.
    if (document.hidden) await new Promise((resume) => document.addEventListener("visibilitychange", resume, { once: true }));
    const hidden = new AbortController();
    document.addEventListener("visibilitychange", () => hidden.abort(), { once: true, signal });
    try {
      const query = new URLSearchParams(name ? { cluster: name } : { summary: true });
      const feed = listen(`v1/events?${query}`, AbortSignal.any([signal, hidden.signal]), (status) => {
        setConnected(true);
        showGroup(status.group);
        view.update(status);
        if (performance.getEntriesByName("shown").length === 0) performance.mark("shown");
      });
      await Promise.all([identify().then(() => view.redraw?.(), () => {}), feed]);
    } catch (error) {
      if (signal.aborted || hidden.signal.aborted) continue;
      if (error.status === 401) return askForToken();
      if (error instanceof ApiError && error.status < 429) return main.replaceChildren(note("critical", error.message));
      setConnected(false);
    }
    await new Promise((resume) => setTimeout(resume, 1000));
  }
}

signIn.addEventListener("click", () => {
  sessionStorage.removeItem("token");
  show(document.querySelector("#identity"));
  signIn.hidden = true;
  askForToken();
});
addEventListener("hashchange", () => {
  start();
  main.focus();
});
start();

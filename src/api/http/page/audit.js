// The audit log, newest entry first.

import { explain, get } from "./api.js";
import { badge, note, time } from "./base.js";
import { el, show } from "./dom.js";

// The log is read again at most this often.
const REFRESH_MS = 5000;

export function auditView() {
  const [rows, notes] = [el("tbody"), el("div")];
  const filter = el("input", { type: "search", placeholder: "Operator, action or cluster", "aria-label": "Search", oninput: () => redraw() });
  let [entries, readAt] = [[], -Infinity];

  function redraw() {
    const cells = (it) => [time(it.wall_ms), it.by, it.action, it.cluster, it.details];
    const found = entries.filter((it) => cells(it).join(" ").toLowerCase().includes(filter.value.trim().toLowerCase()));
    const row = (it) => el("tr", { "data-key": it.number }, [...cells(it), it.error && [badge("critical", "failed"), " ", it.error]].map((cell) => el("td", {}, cell)));
    show(rows, found.length ? found.map(row) : el("tr", {}, el("td", { class: "muted" }, entries.length ? "No entry matches." : "No entries.")));
  }

  async function update() {
    if (performance.now() - readAt < REFRESH_MS) return;
    readAt = performance.now();
    try {
      entries = (await get("v1/audit")).entries.sort((a, b) => b.number - a.number);
      show(notes);
      redraw();
    } catch (error) {
      show(notes, note("critical", explain(error)));
    }
  }

  const head = el("tr", {}, ["Time", "Operator", "Action", "Cluster", "Details", "Error"].map((it) => el("th", {}, it)));
  const table = el("section", { class: "scroll" }, el("table", { class: "stacked log" }, el("thead", {}, head), rows));
  return { element: el("div", {}, el("div", { class: "title" }, el("h1", {}, "Audit log"), filter), notes, table), update };
}

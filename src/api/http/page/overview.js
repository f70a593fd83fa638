// All clusters, worst first.

import { note, prose } from "./base.js";
import { el, show } from "./dom.js";
import { groupNotes } from "./evidence.js";
import { FAULTS, healthBadge, LEVELS, outcome } from "./verdict.js";

const ORDER = ["critical", "unknown", "warning", "ok"];

// Puts db9 before db10. localeCompare would first load the browser's collation data, which delays the page.
const sortKey = (cluster) => cluster.name.toLowerCase().replace(/\d+/g, (digits) => digits.padStart(20, "0"));

const levelRank = (cluster) => Object.keys(LEVELS).indexOf(cluster.protection.level);

const cause = (cluster) => (cluster.stage ? `The primary is being changed: ${cluster.stage}` : cluster.headline?.cause ?? cluster.reason ?? "");

function row(cluster, doubt) {
  const link = el("a", { href: `#/${new URLSearchParams({ cluster: cluster.name })}` }, cluster.name);
  return el("tr", { "data-key": cluster.name },
    el("th", { scope: "row" }, link),
    el("td", {}, healthBadge(cluster, doubt)),
    el("td", {}, el("span", { class: doubt ? "muted" : "narrow muted" }, doubt ? "last known: " : "primary "), cluster.primary ?? "none"),
    Object.entries(FAULTS).map(([code, fault]) => el("td", { class: code === "process" ? "line" : "wide" },
      code === "process" && el("span", { class: "narrow muted" }, `If ${fault}: `), outcome(cluster, cluster.forecasts.find((it) => it.code === code), doubt))),
    el("td", { class: "line muted" }, !doubt && prose(cause(cluster))));
}

function heading(all, doubt) {
  if (doubt) return all.length === 1 ? `The state of ${all[0].name} is unknown` : "The state of the clusters is unknown";
  if (all.length === 0) return "No cluster is defined";
  const worst = all.reduce((a, b) => (levelRank(b) < levelRank(a) ? b : a)).protection;
  const count = all.filter((it) => it.protection.level === worst.level).length;
  if (all.length === 1) return `${all[0].name} is ${worst.words}`;
  if (worst.level === "full") return `All ${all.length} clusters are protected`;
  return `${count} of ${all.length} clusters ${count === 1 ? `is ${worst.words}` : `are ${worst.words.replace("its primary", "their primaries")}`}`;
}

const searched = (it) => [it.name, it.health, it.protection.words, it.headline?.situation, cause(it), it.paused && `paused ${it.paused}`,
  it.servers, it.states, it.problems.map((problem) => problem.code)].join(" ").toLowerCase();

export function overview() {
  const [title, notes, rows, nothing] = [el("h1"), el("div"), el("tbody"), el("div", { role: "status" })];
  const filter = el("input", { type: "search", placeholder: "Cluster, server or problem", "aria-label": "Search", oninput: () => update(last) });
  const head = el("tr", {}, ["Cluster", "Health", "Primary", ...Object.values(FAULTS).map((it) => `If ${it}`), "Reason"].map((it) => el("th", {}, it)));
  let last;
  function update(status) {
    if (!(last = status)) return;
    const rank = (it) => ORDER.indexOf(it.health) * 10 + levelRank(it);
    const all = [...status.clusters].sort((a, b) => rank(a) - rank(b) || (sortKey(a) < sortKey(b) ? -1 : 1));
    show(title, heading(all, status.doubt));
    show(notes, groupNotes(status), all.length === 0 && !status.doubt && note("unknown", "Add a cluster with: conclave cluster apply FILE"));
    const words = filter.value.toLowerCase().split(" ");
    const found = all.filter((it) => words.every((word) => searched(it).includes(word)));
    show(rows, found.map((it) => row(it, status.doubt)));
    show(nothing, all.length > 0 && found.length === 0 && el("p", { class: "muted" }, `No cluster matches "${filter.value}".`));
  }
  const table = el("section", { class: "scroll" }, el("table", { class: "stacked" }, el("thead", {}, head), rows), nothing);
  return { element: el("div", {}, el("div", { class: "title" }, title, filter), notes, table), update };
}

// The tables of a cluster's page: the managers' routes, the witnesses, the publishers and the proxies.

import { badge, note, row, size, table } from "./base.js";
import { el } from "./dom.js";

export function routes(cluster, group) {
  const servers = cluster.servers.map((server) => server.name).sort();
  const isDrained = (name) => cluster.servers.some((it) => it.name === name && it.role === "drained");
  const line = (manager) => {
    const vote = cluster.ballots.find((it) => it.manager === manager.id && it.answer !== "silent" && it.age_us < 6_000_000 && manager.role !== "silent");
    const isKnown = vote && (vote.reaches.length > 0 || vote.answer !== "up");
    const cell = (name) => (!isKnown ? badge("unknown", "?") : vote.reaches.includes(name) ? badge("ok", "yes") : badge(isDrained(name) ? "unknown" : "critical", "no"));
    const name = [`m${manager.id} `, el("span", { class: "muted" }, /^rack/i.test(manager.rack) ? manager.rack : `rack\u00a0${manager.rack}`)];
    return row(name, [...servers.map(cell), badge({ up: "ok", down: "critical" }[vote?.answer] ?? "unknown", vote?.answer ?? "no vote")], { "data-key": manager.id });
  };
  return table([...servers, "Vote on the primary"], group.managers.map(line));
}

export function witnesses(cluster) {
  const tone = (it) => ({ acknowledging: "ok", stopped: "critical", unreachable: "critical" })[it.state] ?? "warning";
  const known = (value, text = String) => (value === null ? "" : text(value));
  const line = (it) => row(it.name, [badge(tone(it), it.state), it.address, el("span", { "data-copied": true }, known(it.position)), known(it.lag_transactions),
    known(it.disk_bytes, size), known(it.free_bytes, size), known(it.version)], { "data-witness": it.name });
  return table(["State", "Address", "Position", "Lag in transactions", "Disk use", "Free space", "Version"], cluster.witnesses.map(line), { class: "figures" });
}

export function publishers(cluster) {
  const state = (it) => (it.is_working === null ? badge("unknown", "not checked yet") : it.is_working ? badge("ok", "working") : badge("critical", "not working"));
  return table(["State", "Primary", "Readers"], cluster.publishers.map((it) => row(it.name, [state(it), it.primary, it.readers.join(", ")])));
}

export function proxies(cluster) {
  const state = (it) => (it.silent_s === null ? badge("ok", "reports") : badge("warning", `silent for ${it.silent_s} s`));
  const closed = (it) => Object.entries(it.unmovable).map(([what, count]) => `${count} with ${what}`).join(", ") || "none";
  const cached = [...new Set(cluster.proxies.flatMap((it) => it.cached_logins ?? []))];
  return [table(["State", "Primary", "Writers", "Readers", "A switchover closes"],
    cluster.proxies.map((it) => row(it.name, [state(it), it.primary, `${it.writers}`, `${it.readers}`, closed(it)]))),
  cached.map((it) => note("warning", `${it} may be unable to log in on a new primary, because its logins rest on a cached password. Give the client TLS.`))];
}

// A cluster's health, protection and forecasts. The managers decide them. Without their answer, all are unknown.

import { advice, badge, note, prose, reason, roughly, row } from "./base.js";
import { el } from "./dom.js";

export const FAULTS = { process: "mysqld dies", process_and_leader: "mysqld and the leader die", host: "the host is lost" };

// The levels of protection, worst first, with their colours.
export const LEVELS = { missing: "critical", unknown: "critical", changing: "warning", at_risk: "warning", partial: "warning", checking: "unknown", full: "ok" };

// An operator's maintenance is the only reason for a warning.
const isPlanned = (cluster) => cluster.headline?.situation === "maintenance" && cluster.problems.length === 0;

export function healthBadge(cluster, doubt) {
  if (doubt) return badge("unknown", "UNKNOWN");
  return isPlanned(cluster) ? badge("unknown", "MAINTENANCE") : badge(cluster.health, cluster.health.toUpperCase());
}

export function outcome(cluster, forecast, doubt) {
  const { level } = cluster.protection;
  if (doubt || !forecast || forecast.is_unknown || level === "unknown") return badge("unknown", "unknown");
  if (level === "changing") return badge("unknown", "the primary is changing");
  if (forecast.to) return badge(LEVELS[level] === "critical" || level === "at_risk" || forecast.possible_loss ? "warning" : "ok", `fails over to ${forecast.to}`);
  return forecast.awaits_probes ? badge("unknown", "being checked") : badge(isPlanned(cluster) ? "unknown" : "critical", "no failover");
}

export function forecasts(cluster, doubt) {
  if (cluster.forecasts.length === 0) return el("p", { class: "muted" }, doubt ? "Unknown." : "No primary is known yet.");
  const said = new Set();
  const line = (forecast) => {
    const isTold = !doubt && !isPlanned(cluster) && !cluster.attempt;
    const refusals = isTold ? forecast.refusals : [];
    const fresh = refusals.filter((it) => !said.has(it.sentence) && said.add(it.sentence));
    return row(`If ${FAULTS[forecast.code] ?? forecast.fault}`, [[outcome(cluster, forecast, doubt),
      isTold && forecast.to && forecast.possible_loss && el("p", {}, `It could lose ${forecast.possible_loss}.`),
      fresh.map(reason), fresh.length < refusals.length && el("p", { class: "muted" }, "See the reason above.")]]);
  };
  return el("table", {}, el("tbody", {}, cluster.forecasts.map(line)));
}

// The problems that the headline or another problem explains.
export function consequences(cluster) {
  const folded = cluster.problems.filter((it) => it.is_consequence);
  return folded.length > 0 && el("details", {}, el("summary", {}, `${folded.length} more from the same cause`), folded.map((it) => el("p", {}, prose(it.sentence))));
}

// The level with its reason, the cause that an operator must know first, and the one thing to do.
export function verdict(cluster) {
  const { protection: { level, words, reason: code, why }, headline } = cluster;
  const isMaintenance = headline?.situation === "maintenance";
  const hint = (code === "refused" || code === "loss") && cluster.servers.length === 2 && !cluster.witnesses && " With three witnesses, two servers are fully protected.";
  const lead = isMaintenance ? `Planned maintenance${level === "missing" ? ", without automatic failover" : ""}` : `${words[0].toUpperCase()}${words.slice(1)}`;
  const first = isMaintenance ? headline.cause : why;
  const tone = headline ? { outage: "critical", maintenance: "unknown" }[headline.situation] ?? "warning" : LEVELS[level] ?? "unknown";
  const line = (key, ...children) => el("p", { "data-key": key }, children);
  return note(tone, line("level", el("b", {}, `${lead}:`), " ", prose(first), ".", hint),
    headline && headline.cause !== first && line("cause", el("b", {}, headline.situation === "healing" ? "Meanwhile:" : "Needs attention:"), " ", prose(headline.cause), "."),
    cluster.paused && !first.includes(cluster.paused) && line("pause", el("b", {}, "Paused"), ` by ${cluster.paused}.`),
    cluster.primary_down_s !== undefined && line("down", `${cluster.primary} has been down for ${roughly(cluster.primary_down_s)}.`),
    headline && [line("remedy", advice(headline)), consequences(cluster)]);
}

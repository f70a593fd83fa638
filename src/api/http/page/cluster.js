// One cluster: its verdict, its servers, its problems, the forecast for each fault, and its attempts.

import { endInterval, failover, pause, resume, switchover } from "./actions.js";
import { clusterPath, get } from "./api.js";
import { keyed, note, prose, reason, section } from "./base.js";
import { el, show } from "./dom.js";
import { groupNotes } from "./evidence.js";
import { serverRow } from "./servers.js";
import { proxies, publishers, routes, witnesses } from "./tables.js";
import { pastAttempt, recentFailover, runningAttempt } from "./timeline.js";
import { consequences, forecasts, healthBadge, verdict } from "./verdict.js";

// A report changes after its attempt has ended: the ackers catch up, and the old primary returns.
const REREAD_MS = 5000;

const isDown = (cluster) => cluster.problems.some((it) => it.code === "problem.primary_down");

// The running routine, or the last one if it has failed.
function routine({ routine: it }) {
  if (!it || (it.is_over && !it.error)) return false;
  const head = `The routine ${it.kind} by ${it.by} ${it.is_over ? "has stopped" : "is running"}`;
  return keyed("routine", note(it.error ? "warning" : "unknown", prose([head, it.error, it.step, it.waits_for].filter(Boolean).join("; "))));
}

function problems(cluster, doubt) {
  const isTold = (it) => !doubt && (it.is_consequence || it.sentence === cluster.headline?.cause);
  const found = cluster.problems.filter((it) => !isTold(it)).sort((a, b) => b.is_critical - a.is_critical);
  const rest = !doubt && !cluster.headline && consequences(cluster);
  return [found.map((it) => keyed(`${it.code} ${it.server}`, note(it.is_critical ? "critical" : "warning", reason(it)))), rest && keyed("rest", note("unknown", rest))];
}

function notes(cluster) {
  const wayBack = cluster.heals && cluster.way_back && cluster.protection.level === "full" && el("p", {}, `After a crash of ${cluster.way_back.server}: `, prose(cluster.way_back.why), ".");
  const all = [wayBack, ...(cluster.notes ?? []).map(reason)].filter(Boolean);
  return all.length > 0 && el("section", { "data-key": "notes" }, el("details", {}, el("summary", {}, `Notes (${all.length})`), all));
}

export function clusterView(name, session) {
  const element = el("div");
  let status;
  let reports;
  let reading = { at: -Infinity };

  async function readReports(cluster) {
    const subject = `${cluster.last_attempt?.id} ${cluster.loss_form}`;
    if (reading.isBusy || (reading.subject === subject && performance.now() - reading.at < REREAD_MS)) return;
    reading = { isBusy: true };
    const found = await get(`${clusterPath(name)}/reports`).catch(() => null);
    reports = found?.reports.filter((report) => report.outcome !== "open") ?? reports;
    // This manager's copy of the history may be a moment behind the leader's.
    reading = { at: performance.now(), subject: reports?.[0]?.id === cluster.last_attempt?.id && subject };
    redraw();
  }

  function redraw() {
    const { clusters: [cluster], doubt } = status;
    const button = (verb, action, isMain = false) =>
      session.role !== "viewer" && el("button", { "data-key": verb, class: isMain && "main", disabled: doubt?.isLost, onclick: () => action(cluster) }, verb);
    const block = (key, attributes, ...children) => el("div", { "data-key": key, ...attributes }, children);
    const known = (heading, content) => section(heading, doubt ? el("p", { class: "muted" }, "Unknown.") : content(cluster, status.group));
    show(element,
      block("title", { class: "title" },
        el("div", { class: "buttons" }, el("h1", {}, name), el("span", {}, healthBadge(cluster, doubt)), el("span", { class: "muted" }, `${cluster.mode} mode`)),
        el("div", { class: "buttons" },
          !doubt && cluster.health === "critical" && button("Fail over…", failover, isDown(cluster)),
          !isDown(cluster) && button("Switch over…", switchover),
          cluster.interval_left_s > 0 && button("End the interval…", endInterval),
          cluster.paused ? button("Resume…", resume) : button("Pause…", pause))),
      block("verdict", { "aria-live": "polite" }, doubt ? groupNotes(status) : [verdict(cluster), recentFailover(cluster, reports ?? [], status.wall_ms)]),
      keyed("servers", section(!doubt ? "Servers" : doubt.isLost ? "Servers, with their last known roles" : "Servers, as this manager alone sees them",
        el("div", { class: "topology" }, cluster.servers.map((server) => serverRow(server, cluster, doubt, button))))),
      cluster.attempt && (doubt ? section(`${cluster.attempt.id} has begun`, "Its outcome is unknown.") : section(`${cluster.attempt.id} is running`, runningAttempt(cluster.attempt))),
      block("problems", { "aria-live": "polite" }, !doubt?.isLost && problems(cluster, doubt), !doubt && [groupNotes(status), routine(cluster), notes(cluster)]),
      cluster.witnesses?.length > 0 && known("Witnesses", witnesses),
      block("pair", { class: "pair" }, section("Forecast", forecasts(cluster, doubt)), known("Servers that each manager reaches", routes)),
      cluster.publishers?.length > 0 && known("Publishers", publishers),
      cluster.proxies?.length > 0 && known("Proxies", proxies),
      section("Past failovers and switchovers", reports && (reports.length ? reports.map((it, at) => pastAttempt(it, at === 0)) : el("p", { class: "muted" }, doubt ? "None is known." : "None yet."))));
  }

  function update(newest) {
    status = newest;
    redraw();
    if (!status.doubt?.isLost) readReports(status.clusters[0]);
  }

  return { element, update };
}

// One cluster: its servers as a tree, the forecast for each fault, the managers' routes, and its attempts.

import { drain, endInterval, failover, pause, rejoin, switchover, undrain } from "./actions.js";
import { api, badge, clusterPath, el, FAULTS, note, prose, reason, show, time } from "./base.js";
import { groupNotes, healthBadge, isPlanned, LEVELS } from "./overview.js";
import { pastAttempt, runningAttempt } from "./timeline.js";

const SEMI_SYNC = { source: "semi-sync source", replica: "semi-sync replica", off: "asynchronous", absent: "asynchronous" };

// The action for a server of each role.
const ACTIONS = { replica: ["Drain…", drain], drained: ["Undrain…", undrain], former: ["Rejoin…", rejoin], quarantined: ["Rejoin…", rejoin] };

// The page shows a failover at its top for this long.
const RECENT_MS = 24 * 3_600_000;

function serverDetails(server) {
  const flag = (value) => (value === null ? null : value ? "ON" : "OFF");
  const facts = { "state": server.state, "address": server.address, "rack": server.rack, "source": server.source, "server_uuid": server.uuid, "read_only": flag(server.read_only), "super_read_only": flag(server.super_read_only),
    "executed": server.executed, "not received": server.missing?.set, "errant": server.errant?.set, "waiting commits": server.waiting_sessions,
    "proved by a drill": server.proved_wall_ms ? time(server.proved_wall_ms) : "never" };
  return el("details", {}, el("summary", { "data-key": `details ${server.name}` }, "Details"),
    Object.entries(facts).map(([name, value]) => Boolean(value) && el("div", {}, el("span", { class: "muted" }, `${name}: `), `${value}`)));
}

// `button` makes the button of an action, or nothing for a viewer.
function serverRow(server, cluster, button) {
  const [verb, action] = ACTIONS[server.role] ?? [];
  const isDrained = server.role === "drained";
  const isPrimary = server.role === "primary";
  const tone = isPrimary ? (server.is_writable ? "ok" : "critical") : server.role === "replica" || isDrained ? "unknown" : "warning";
  const lag = server.lag_s === null ? "" : `lag ${server.lag_s} s`;
  const vips = cluster.vips.filter((vip) => vip.at === server.name).map((vip) => `${vip.role} address ${vip.address}`);
  const position = server.executed ? `position ${server.executed_short}` : server.executed_short;
  return el("div", { class: `server ${isPrimary ? "primary" : ""} ${server.is_reached || isDrained ? "" : "critical"}`, "data-server": server.name },
    el("div", { style: { paddingLeft: `${Math.max(0, server.depth - 1) * 20}px` } }, server.depth > 0 && el("span", { class: "muted", "aria-hidden": "true" }, "└ "),
      el("b", {}, server.name), badge(tone, server.role === "former" ? "former primary" : server.role)),
    el("div", {}, [server.state_short ?? server.state, SEMI_SYNC[server.semi_sync], lag, ...vips].filter(Boolean).join(", ")),
    el("div", { class: "muted position", title: server.executed }, [server.server_version && `version ${server.server_version}`, position].filter(Boolean).join(", ")),
    el("div", { class: "action" }, action && button(`server ${server.name}`, verb, (newest) => action(newest, server))),
    serverDetails(server));
}

function forecasts(cluster) {
  if (cluster.forecasts.length === 0) return el("p", { class: "muted" }, "No primary is known yet.");
  const said = new Set();
  const row = (forecast) => {
    if (isPlanned(cluster) && !forecast.to) return el("tr", {}, el("th", { scope: "row" }, `If ${FAULTS[forecast.code] ?? forecast.fault}`), el("td", {}, badge("unknown", "no failover during the maintenance")));
    const fresh = forecast.refusals.filter((it) => !said.has(it.sentence) && said.add(it.sentence));
    const outcome = forecast.to ? badge("ok", `fails over to ${forecast.to}`) : badge("critical", "no failover");
    return el("tr", {}, el("th", { scope: "row" }, `If ${FAULTS[forecast.code] ?? forecast.fault}`),
      el("td", {}, outcome, fresh.map(reason), fresh.length < forecast.refusals.length && el("p", { class: "muted" }, "See the reason above.")));
  };
  return el("table", {}, el("tbody", {}, cluster.forecasts.map(row)));
}

function routes(cluster, group) {
  const servers = cluster.servers.map((server) => server.name).sort();
  const isDrained = (name) => cluster.servers.some((it) => it.name === name && it.role === "drained");
  const row = (manager) => {
    const vote = cluster.ballots.find((it) => it.manager === manager.id && it.answer !== "silent" && it.age_us < 6_000_000);
    // A manager of version 0.1 does not list the servers that it reaches.
    const isKnown = vote && (vote.reaches.length > 0 || vote.answer !== "up");
    const cell = (name) => (!isKnown ? badge("unknown", "?") : vote.reaches.includes(name) ? badge("ok", "yes") : badge(isDrained(name) ? "unknown" : "critical", "no"));
    return el("tr", {}, el("th", { scope: "row" }, `m${manager.id} `, el("span", { class: "muted" }, /^rack/i.test(manager.rack) ? manager.rack : `rack\u00a0${manager.rack}`)),
      servers.map((name) => el("td", {}, cell(name))),
      el("td", {}, badge({ up: "ok", down: "critical" }[vote?.answer] ?? "unknown", vote?.answer ?? "no vote")));
  };
  return el("table", {}, el("thead", {}, el("tr", {}, el("td"), servers.map((name) => el("th", {}, name)), el("th", {}, "Vote on the primary"))),
    el("tbody", {}, group.managers.map(row)));
}

function size(bytes) {
  const mib = Math.floor(bytes / 2 ** 20);
  return mib === 0 ? `${Math.ceil(bytes / 1024)} KiB` : mib < 1024 ? `${mib} MiB` : `${(mib / 1024).toFixed(1)} GiB`;
}

function witnesses(cluster) {
  const tone = (it) => ({ acknowledging: "ok", stopped: "critical", unreachable: "critical" })[it.state] ?? "warning";
  const known = (value, text = String) => (value === null ? "" : text(value));
  const row = (it) => el("tr", { "data-witness": it.name }, el("th", { scope: "row" }, it.name),
    [badge(tone(it), it.state), it.address, known(it.position), known(it.lag_transactions), known(it.disk_bytes, size), known(it.free_bytes, size), known(it.version)]
      .map((cell) => el("td", {}, cell)));
  const head = ["State", "Address", "Position", "Lag in transactions", "Disk use", "Free space", "Version"].map((it) => el("th", {}, it));
  return el("div", { class: "scroll" }, el("table", { class: "figures" }, el("thead", {}, el("tr", {}, el("td"), head)), el("tbody", {}, cluster.witnesses.map(row))));
}

function publishers(cluster) {
  const state = (it) => (it.is_working === null ? badge("unknown", "not checked yet") : it.is_working ? badge("ok", "working") : badge("critical", "not working"));
  const row = (it) => el("tr", {}, el("th", { scope: "row" }, it.name), el("td", {}, state(it)), el("td", {}, it.primary ?? ""), el("td", {}, it.readers.join(", ")));
  return el("div", { class: "scroll" }, el("table", {}, el("thead", {}, el("tr", {}, el("td"), ["State", "Primary", "Readers"].map((it) => el("th", {}, it)))),
    el("tbody", {}, cluster.publishers.map(row))));
}

function proxies(cluster) {
  const state = (it) => (it.silent_s === null ? badge("ok", "reports") : badge("warning", `silent for ${it.silent_s} s`));
  const closed = (it) => Object.entries(it.unmovable).map(([what, count]) => `${count} with ${what}`).join(", ") || "none";
  const row = (it) => el("tr", {}, el("th", { scope: "row" }, it.name),
    [state(it), it.primary ?? "", `${it.writers}`, `${it.readers}`, closed(it)].map((cell) => el("td", {}, cell)));
  const head = ["State", "Primary", "Writers", "Readers", "A switchover closes"].map((it) => el("th", {}, it));
  const cached = [...new Set(cluster.proxies.flatMap((it) => it.cached_logins ?? []))];
  return el("div", { class: "scroll" }, el("table", {}, el("thead", {}, el("tr", {}, el("td"), head)), el("tbody", {}, cluster.proxies.map(row))),
    cached.map((it) => note("warning", `${it} may be unable to log in on a new primary, because its logins rest on a cached password. Give the client TLS.`)));
}

const downtime = (seconds) => (seconds < 120 ? `${seconds} s` : seconds < 7200 ? `${Math.floor(seconds / 60)} min` : `${Math.floor(seconds / 3600)} h`);

// The cause, the one thing to do, and the problems that follow from that cause.
function headline(cluster) {
  const { situation, cause, remedy } = cluster.headline;
  const level = `${cluster.name} is ${cluster.protection.words}: `;
  const lead = { outage: "", healing: level, rejoin: level, maintenance: cluster.protection.level === "missing" ? "Planned maintenance, without automatic failover: " : "Planned maintenance: " }[situation] ?? "Not protected: ";
  const folded = cluster.problems.filter((it) => it.is_consequence);
  return note({ outage: "critical", maintenance: "unknown" }[situation] ?? "warning", el("p", {}, el("b", {}, lead, prose(cause), ".")),
    cluster.primary_down_s !== undefined && el("p", {}, `${cluster.primary} has been down for ${downtime(cluster.primary_down_s)}.`), el("p", {}, prose(remedy)),
    folded.length > 0 && el("details", {}, el("summary", { "data-key": "consequences" }, `${folded.length} more from the same cause`), folded.map((it) => el("p", {}, prose(it.sentence)))));
}

function recentFailover({ last_attempt: last, health, loss_form: form }, status) {
  // In an outage, the last result may name a primary that is down.
  const isRecent = health !== "critical" && last?.is_failover && status.wall_ms - last.opened_wall_ms < RECENT_MS;
  const loss = {
    none: " No acknowledged write was lost.", not_examined: " The old primary's last commits are not yet examined.",
    possible: " It may have lost writes.", lost: " It may have lost writes, which its report names.",
  }[form];
  return isRecent && el("p", { class: "recent" }, el("b", {}, `Failover ${last.id}`), ` at ${time(last.opened_wall_ms)}: ${last.outcome}.`, loss);
}

const isDown = (cluster) => cluster.problems.some((it) => it.code === "problem.primary_down");

function verdict(cluster) {
  const { level, words, reason: code, why } = cluster.protection;
  if (cluster.headline && code !== "no_quorum" && code !== "leader_silent") return headline(cluster);
  const hint = (code === "refused" || code === "loss") && cluster.servers.length === 2 && !cluster.witnesses && " With three witnesses, two servers are fully protected.";
  return note(LEVELS[level] ?? "unknown", el("b", {}, `${words[0].toUpperCase()}${words.slice(1)}:`), " ", prose(why), ".", hint);
}

export function clusterView(name, session) {
  const [title, buttons, notes, running] = [el("div", { class: "buttons" }), el("div", { class: "buttons" }), el("div", { "aria-live": "polite" }), el("div")];
  const [warnings, faults, matrix, history] = [el("div", { "aria-live": "polite" }), el("div"), el("div", { class: "scroll" }), el("div")];
  const [witnessed, published] = [el("div"), el("div")];
  const topology = el("div", { class: "topology" });
  const section = (heading, ...children) => el("section", {}, el("h2", {}, heading), children);
  let last;
  let reported;

  async function loadHistory(newest) {
    reported = newest;
    const found = await api(`${clusterPath(name)}/reports`).catch(() => null);
    const ended = found?.reports.filter((report) => report.outcome !== "open");
    // This manager's copy of the history may be a moment behind the leader's.
    if (!ended || (ended[0]?.id ?? null) !== newest) reported = undefined;
    if (ended) show(history, ended.length ? ended.map((it, at) => pastAttempt(it, at === 0)) : el("p", { class: "muted" }, "None yet."));
  }

  function redraw() {
    const cluster = last?.clusters[0];
    if (!cluster) return;
    const newest = () => last.clusters[0];
    const button = (key, verb, action, isMain = false) =>
      session.role !== "viewer" && el("button", { "data-key": key, class: isMain && "main", onclick: () => action(newest()) }, verb);
    show(title, el("h1", {}, name), el("span", {}, healthBadge(cluster)), el("span", { class: "muted" }, `${cluster.mode} mode`));
    show(buttons,
      cluster.health === "critical" && button("failover", "Fail over…", failover, isDown(cluster)),
      !isDown(cluster) && button("switchover", "Switch over…", switchover),
      cluster.interval_left_s > 0 && button("end-interval", "End the interval…", endInterval),
      button("pause", cluster.paused ? "Resume…" : "Pause…", pause));
    const problems = cluster.problems.filter((it) => !it.is_consequence && it.sentence !== cluster.headline?.cause).sort((a, b) => b.is_critical - a.is_critical);
    const remarks = [cluster.heals && cluster.way_back && cluster.protection.level === "full" && el("p", {}, `After a crash of ${cluster.way_back.server}: `, prose(cluster.way_back.why), "."),
      ...(cluster.notes ?? []).map(reason)].filter(Boolean);
    show(notes, verdict(cluster), recentFailover(cluster, last));
    show(warnings, groupNotes(last), routine(cluster), problems.map((it) => note(it.is_critical ? "critical" : "warning", reason(it))),
      remarks.length > 0 && el("section", {}, el("details", {}, el("summary", { "data-key": "notes" }, `Notes (${remarks.length})`), remarks)));
    show(running, cluster.attempt && section(`${cluster.attempt.id} is running`, runningAttempt(cluster.attempt)));
    show(topology, cluster.servers.map((server) => serverRow(server, cluster, button)));
    show(witnessed, cluster.witnesses?.length > 0 && section("Witnesses", witnesses(cluster)));
    show(faults, forecasts(cluster));
    show(matrix, routes(cluster, last.group));
    show(published, cluster.publishers?.length > 0 && section("Publishers", publishers(cluster)),
      cluster.proxies?.length > 0 && section("Proxies", proxies(cluster)));
    if (reported !== (cluster.last_attempt?.id ?? null)) loadHistory(cluster.last_attempt?.id ?? null);
  }

  const element = el("div", {}, el("div", { class: "title" }, title, buttons), notes,
    section("Servers", topology), running, warnings,
    witnessed, el("div", { class: "pair" }, section("Forecast", faults), section("Servers that each manager reaches", matrix)),
    published, section("Past failovers and switchovers", history));
  return { element, redraw, update: (status) => { last = status; redraw(); } };
}

/** The running routine, or the last one if it has failed. */
function routine({ routine: it }) {
  if (!it || (it.is_over && !it.error)) return false;
  const head = `The routine ${it.kind} by ${it.by} ${it.is_over ? "has stopped" : "is running"}`;
  return note(it.error ? "warning" : "unknown", [head, it.error, it.step, it.waits_for].filter(Boolean).join("; "));
}

// A cluster's servers, each replica below its source.

import { drain, rejoin, undrain } from "./actions.js";
import { badge, prose, roughly, time } from "./base.js";
import { el } from "./dom.js";
import { progress } from "./timeline.js";

const SEMI_SYNC = { source: "semi-sync source", replica: "semi-sync replica", off: "asynchronous", absent: "asynchronous" };

// The action for a server of each role. Any other replica can be drained.
const ACTIONS = { primary: [], drained: ["Undrain…", undrain], draining: ["Undrain…", undrain], former: ["Rejoin…", rejoin], quarantined: ["Rejoin…", rejoin] };

// The role `former` is also that of a replica which is being rebuilt. A server that does not answer has the role `unknown`.
const ROLES = { former: "not rejoined", unknown: "replica" };

const isDrained = (server) => server.role === "drained" || server.role === "draining";

// The colour and the word for a server that needs a look.
function alarm(server, cluster) {
  const problems = cluster.problems.filter((it) => it.server === server.name);
  const has = (code) => problems.some((it) => it.code === code);
  if (isDrained(server)) return [];
  if (!server.is_reached) return server.look_age_us === null ? [] : ["critical", "unreachable"];
  if (server.role === "primary" && !server.is_writable) return [cluster.attempt ? "warning" : "critical", "read-only"];
  if (server.hold && !server.state_short) return ["warning", "held"];
  // Each replica has lost its source, and only the primary needs a look.
  if (cluster.primary_down_s !== undefined && server.role === "replica" && problems.every((it) => it.is_consequence)) return [];
  if (has("problem.replica_broken")) return ["critical", "broken"];
  if (problems.some((it) => it.is_critical)) return ["critical", "problem"];
  if (server.role !== "primary" && server.role !== "replica") return ["warning"];
  return problems.length > 0 ? ["warning", "problem"] : [];
}

function details(server, doubt) {
  const flag = (value) => (value === null ? null : value ? "ON" : "OFF");
  const facts = { "state": server.state, "address": server.address, "rack": server.rack, "zone": server.zone, "promotion": server.promotion, "source": server.source,
    "version": server.server_version, "server_uuid": server.uuid, "read_only": flag(server.read_only), "super_read_only": flag(server.super_read_only),
    "executed": server.executed, "not received": server.missing?.set, "errant": server.errant?.set, "waiting commits": server.waiting_sessions,
    "proved by a drill": server.proved_wall_ms ? time(server.proved_wall_ms) : "never" };
  const line = ([name, value]) => el("div", { "data-key": name }, el("span", { class: "muted" }, `${name}: `), el("span", { "data-copied": name === "executed" }, `${value}`));
  return el("details", {}, el("summary", {}, doubt?.isLost ? "Last data" : "Details"), Object.entries(facts).filter(([, value]) => value).map(line));
}

// The lines below a server: its error, an operator's drain, and the managers' work on it.
function remarks(server, cluster, doubt, isMarked) {
  const line = (key, ...children) => el("div", { class: "remark", "data-key": key }, children);
  const { drain: it } = server;
  const repairs = cluster.chores.filter((step) => step.target === server.name && step.state !== "done" && step.state !== "found_done");
  return [it && line("drain", `Drained by ${it.by}`, it.ends_wall_ms && ` until ${time(it.ends_wall_ms)}`, it.reason && `: ${it.reason}`),
    isMarked && server.state_short && line("error", server.state),
    !doubt && repairs.map((step) => line(step.id, `Repair, ${step.state}: `, prose(step.sentence), progress(step)))];
}

// `button` makes the button of an action, or nothing for a viewer.
export function serverRow(server, cluster, doubt, button) {
  const [verb, action] = ACTIONS[server.role] ?? ["Drain…", drain];
  const [tone, word] = doubt?.isLost ? [] : alarm(server, cluster);
  const isPrimary = server.role === "primary";
  const roleTone = isPrimary ? tone ?? (doubt ? "unknown" : "ok") : isDrained(server) ? "info" : word ? "unknown" : tone ?? "unknown";
  const vips = cluster.vips.filter((vip) => vip.at === server.name).map((vip) => `${vip.role} address ${vip.address}`);
  const lag = server.lag_s !== null ? `lag ${server.lag_s} s` : server.source && "lag unknown";
  const state = [server.state_short ?? server.state, SEMI_SYNC[server.semi_sync], lag, ...vips].filter(Boolean).join(", ");
  const position = server.position ?? server.executed_short;
  return el("div", { class: `server ${isPrimary ? "primary" : ""} ${tone ?? ""}`, "data-server": server.name, "data-key": server.name },
    el("div", { class: "name", style: { paddingLeft: `${Math.max(0, server.depth - 1) * 20}px` } },
      server.depth > 0 && el("span", { class: "muted", "aria-hidden": "true", "data-key": "branch" }, "└ "),
      el("b", {}, server.name), badge(roleTone, ROLES[server.role] ?? server.role), word && [" ", badge(`${tone} solid`, word)],
      server.delay_s > 0 && [" ", badge("info", `delayed ${roughly(server.delay_s)}`)]),
    el("div", { class: doubt?.isLost && "muted" }, doubt?.isLost ? "state unknown" : state !== word && state),
    el("div", { class: "muted position" }, !doubt?.isLost && [
      server.server_version && el("div", { "data-key": "version" }, `version ${server.release ?? server.server_version}`),
      position && el("div", { "data-key": "position", "data-copied": true }, `${server.missing || server.errant ? "transactions:" : "position"} ${position}`)]),
    el("div", { class: "action" }, action && button(verb, (newest) => action(newest, server.name))),
    details(server, doubt), remarks(server, cluster, doubt, tone !== undefined));
}

// The actions of an operator, each as the parts of its dialog.

import { clusterPath } from "./api.js";
import { note, prose, reason } from "./base.js";
import { ask } from "./dialog.js";
import { el } from "./dom.js";

const serverPath = (cluster, server) => `${clusterPath(cluster.name)}/servers/${encodeURIComponent(server)}`;

const steps = (all) => el("ol", {}, all.map((step) => el("li", {}, step)));

// A switchover or a failover. `flags` are checkboxes with the names of the request's fields.
function promotion(cluster, kind, flags = []) {
  const replicas = cluster.servers.filter((server) => server.name !== cluster.primary);
  const field = el("select", { "data-label": "New primary" }, el("option", { value: "" }, "The best candidate"), replicas.map((it) => el("option", {}, it.name)));
  const loss = flags.find((it) => it.name === "accept_loss");
  async function onlyLossHelps(post, asked) {
    const passes = async (accept_loss) => (await post({ ...asked, to: null, old_primary_is_dead: true, ignore_last_failover: true, accept_loss })).refusals.length === 0;
    return !(await passes(false)) && passes(true);
  }
  async function rehearse(post) {
    const request = { to: field.value || null, ...Object.fromEntries(flags.map((it) => [it.name, it.checked])) };
    const { refusals, candidate, stages, proxies = [] } = await post(request);
    if (loss && !loss.checked) {
      const isOffered = refusals.length > 0 && await onlyLossHelps(post, request);
      loss.parentNode.hidden = !isOffered && !loss.checked;
    }
    if (refusals.length > 0) return { text: refusals.map((it) => note("critical", reason(it))) };
    const closed = proxies.flatMap((proxy) =>
      Object.entries(proxy.unmovable).map(([what, count]) => `proxy ${proxy.name} closes ${count} session(s) with ${what}`));
    const text = [note("info", `The dry run passed. ${candidate} would replace ${cluster.primary} in these steps:`), steps([...stages.flatMap((stage) => stage.steps), ...closed])];
    // A failover chooses its candidate only once the receivers are stopped.
    return { text, hasPassed: true, plan: kind === "failover" ? request : { to: candidate } };
  }
  async function perform(post, plan) {
    const { attempt } = await post(plan);
    return `${kind === "failover" ? "The failover is complete" : `${plan.to} is the primary now`}. The report is ${attempt}.`;
  }
  return { path: `${clusterPath(cluster.name)}/${kind}`, field, flags, rehearse, perform };
}

export const switchover = (shown) => ask(shown, (cluster) => ({ title: `Switch ${cluster.name} over`, verb: "Switch over", ...promotion(cluster, "switchover") }));

export const failover = (shown) => ask(shown, (cluster) => {
  const flag = (name, label, checked = false) => el("input", { type: "checkbox", name, "data-label": label, checked });
  const flags = [
    cluster.interval_left_s > 0 && flag("ignore_last_failover", "Ignore the last-failover interval", true),
    flag("old_primary_is_dead", `I have made sure that ${cluster.primary} is off`),
    flag("accept_loss", "Accept the loss of acknowledged writes")];
  return { title: `Fail ${cluster.name} over`, verb: "Fail over", ...promotion(cluster, "failover", flags.filter(Boolean)) };
});

// An action whose dry run can only refuse or warn. `known` is a fact that the operator must read first.
function change({ effect, known, hasReason = false, ...parts }) {
  const field = hasReason ? el("input", { "data-label": "Reason" }) : undefined;
  async function rehearse(post) {
    const { warnings = [] } = await post({});
    const text = [[known, ...warnings].filter(Boolean).map((it) => note("warning", prose(it), ".")), el("p", {}, "The dry run passed. ", effect)];
    return { text, hasPassed: true };
  }
  async function perform(post) {
    const { changed } = await post(field ? { reason: field.value } : {});
    return `${changed ? "Done." : "Nothing had to change."} ${effect}`;
  }
  return { ...parts, field, rehearse, perform };
}

export const endInterval = (shown) => ask(shown, (cluster) => change({
  title: `End the last-failover interval of ${cluster.name}`, verb: "End the interval", path: `${clusterPath(cluster.name)}/end-interval`,
  effect: "The last failover no longer stands against the next one.",
}));

export const pause = (shown) => ask(shown, (cluster) => change({
  title: `Pause ${cluster.name}`, verb: "Pause", path: `${clusterPath(cluster.name)}/pause`, hasReason: true,
  known: cluster.paused && `${cluster.name} is already paused by ${cluster.paused}. Your pause replaces its reason and its end`,
  effect: "The managers start no automatic failover until you resume the cluster.",
}));

export const resume = (shown) => ask(shown, (cluster) => change({
  title: `Resume ${cluster.name}`, verb: "Resume", path: `${clusterPath(cluster.name)}/resume`,
  known: cluster.paused && `${cluster.name} is paused by ${cluster.paused}`,
  effect: "No pause stands against an automatic failover.",
}));

function drainOf(cluster, server) {
  const it = cluster.servers.find(({ name }) => name === server)?.drain;
  return it && `${server} is drained by ${it.by}${it.reason && `: ${it.reason}`}`;
}

export const drain = (shown, server) => ask(shown, (cluster) => change({
  title: `Drain ${server}`, verb: "Drain", path: `${serverPath(cluster, server)}/drain`, hasReason: true,
  known: drainOf(cluster, server) && `${drainOf(cluster, server)}. Your drain replaces its reason and its end`,
  effect: `The managers neither promote nor repair ${server}, and do not stop its replication.`,
}));

export const undrain = (shown, server) => ask(shown, (cluster) => change({
  title: `Undrain ${server}`, verb: "Undrain", path: `${serverPath(cluster, server)}/undrain`,
  known: drainOf(cluster, server), effect: `${server} returns to service.`,
}));

export const rejoin = (shown, server) => ask(shown, (cluster) => {
  const choices = { "": "Discard nothing", discard_proved: "Discard those that no client saw as committed", discard_all: "Discard all, even committed ones" };
  const field = el("select", { "data-label": "Errant transactions" }, Object.entries(choices).map(([value, text]) => el("option", { value }, text)));
  async function rehearse(post) {
    const request = field.value ? { [field.value]: true } : {};
    const found = await post(request);
    if (found.refusals.length > 0) return { text: found.refusals.map((it) => note("critical", prose(it))) };
    const extra = found.extra?.gtids.set ?? "";
    const losses = [extra && `The rebuild replaces all data of ${server}, and discards ${extra}.`, ...(found.removes ?? []).map((it) => `The copy removes ${it}.`)];
    const text = [note("info", "The dry run passed. These are the steps:"), steps(found.steps), losses.filter(Boolean).map((it) => note("warning", it))];
    return { text, hasPassed: true, plan: { ...request, extra } };
  }
  const perform = (post, plan) => post(plan).then(() => `The rejoin has started. The list of servers shows each step below ${server}.`);
  return { title: `Rejoin ${server}`, verb: "Rejoin", path: `${serverPath(cluster, server)}/rejoin`, field, rehearse, perform };
});

// The dialogs for a switchover and a pause. Each makes a dry run before it lets the operator go on.

import { api, clusterPath, el, note, reason, show } from "./base.js";

const dialog = document.querySelector("dialog");

// `rehearse` returns the dry run's text and whether it passed. `perform` returns the text of the result.
function ask({ title, field, verb, rehearse, perform }) {
  const result = el("div", { role: "status" });
  const confirm = el("button", { class: "main", disabled: true }, verb);
  const close = el("button", { type: "button", onclick: () => dialog.close() }, "Cancel");
  const failure = (error) => note("critical", error.message.split("\n").map((line) => el("p", {}, line)));
  let rehearsals = 0;

  async function check() {
    const mine = ++rehearsals;
    confirm.disabled = true;
    show(result, el("p", { class: "muted" }, "Making a dry run…"));
    const { text, hasPassed } = await rehearse().catch((error) => ({ text: failure(error), hasPassed: false }));
    if (mine !== rehearsals) return;
    show(result, text);
    confirm.disabled = !hasPassed;
  }

  async function onsubmit(event) {
    event.preventDefault();
    if (confirm.disabled) return;
    confirm.hidden = confirm.disabled = true;
    if (field) field.disabled = true;
    close.textContent = "Close";
    close.focus();
    show(result, el("p", { class: "muted" }, "Working…"));
    show(result, await perform().then((text) => note("ok", text), failure));
  }

  if (field?.tagName === "SELECT") field.addEventListener("change", check);
  dialog.replaceChildren(el("form", { onsubmit }, el("h2", { id: "dialog-title" }, title),
    field && el("label", {}, field.dataset.label, field), result, el("div", { class: "buttons" }, close, confirm)));
  dialog.showModal();
  check();
}

export function switchover(cluster) {
  const path = `${clusterPath(cluster.name)}/switchover`;
  const replicas = cluster.servers.filter((server) => server.name !== cluster.primary);
  const field = el("select", { "data-label": "New primary" }, el("option", { value: "" }, "The best candidate"), replicas.map((it) => el("option", {}, it.name)));
  let candidate;
  async function rehearse() {
    const chosen = field.value;
    const plan = await api(path, { to: chosen || null, dry_run: true });
    if (chosen === field.value) candidate = plan.candidate;
    if (plan.refusals.length > 0) return { text: plan.refusals.map((it) => note("critical", reason(it))), hasPassed: false };
    const steps = el("ol", {}, plan.stages.flatMap((stage) => stage.steps).map((step) => el("li", {}, step)));
    return { text: [note("ok", `The dry run passed. ${plan.candidate} would replace ${cluster.primary} in these steps:`), steps], hasPassed: true };
  }
  const perform = async () => `${candidate} is the primary now. The report is ${(await api(path, { to: candidate })).attempt}.`;
  ask({ title: `Switch ${cluster.name} over`, field, verb: "Switch over", rehearse, perform });
}

export function pause(cluster) {
  const verb = cluster.paused ? "Resume" : "Pause";
  const path = `${clusterPath(cluster.name)}/${verb.toLowerCase()}`;
  const field = cluster.paused ? null : el("input", { "data-label": "Reason", maxlength: 300 });
  const effect = cluster.paused ? "The managers fail the cluster over automatically again." : "The managers start no automatic failover until you resume the cluster.";
  const rehearse = () => api(path, { dry_run: true }).then(() => ({ text: el("p", {}, "The dry run passed. ", effect), hasPassed: true }));
  const perform = () => api(path, field ? { reason: field.value } : {}).then(() => `Done. ${effect}`);
  ask({ title: `${verb} ${cluster.name}`, field, verb, rehearse, perform });
}

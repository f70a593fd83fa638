// The dialog of an action. It makes a dry run first, and asks again if the cluster changes before the operator confirms.

import { ApiError, clusterPath, explain, get, request } from "./api.js";
import { note, prose } from "./base.js";
import { el, show } from "./dom.js";
import { runningAttempt } from "./timeline.js";

const dialog = document.querySelector("dialog");

// Receives each status while a dialog is open.
let listener;

export const tellDialog = (status) => dialog.open && listener(status);

export const closeDialog = () => dialog.close();

// The facts on which an operator decides, as sentences.
const facts = (cluster) => [
  `The primary is ${cluster.primary ?? "not known"}.`,
  `The newest failover or switchover is ${cluster.attempt?.id ?? cluster.last_attempt?.id ?? "none"}.`,
  `The configuration has version ${cluster.version}.`,
  cluster.paused ? `${cluster.name} is paused by ${cluster.paused}.` : `${cluster.name} is not paused.`,
  ...cluster.servers.map((it) => `${it.name} is ${it.role.startsWith("drain") ? "" : "not "}drained${it.drain ? ` by ${it.drain.by}` : ""}.`)];

const failure = (error) => note("critical", explain(error).split("\n").map((line) => el("p", {}, prose(line))));

// Only a manager's own refusal shows what a request has done.
const isUnknown = (error) => !(error instanceof ApiError) || !error.code || error.status === 504 || error.status === 500;

// `describe` makes the dialog's parts from the cluster. Its `rehearse` returns the dry run's text and whether it passed,
// and its `perform` returns the text of the result. Both get a function that posts a body to `path`.
export function ask(cluster, describe, typed = "") {
  const { title, verb, path, field, flags = [], rehearse, perform } = describe(cluster);
  const [heading, result] = [el("h2", { id: "dialog-title" }), el("div", { role: "status" })];
  const confirm = el("button", { class: "main" }, verb);
  const close = el("button", { type: "button", onclick: closeDialog }, "Cancel");
  const again = el("button", { type: "button", onclick: askAgain }, "Check again");
  const isText = field?.tagName === "INPUT";
  const news = (newest) => facts(newest).filter((it) => !facts(cluster).includes(it));
  const read = async () => (await get(clusterPath(cluster.name))).clusters[0];
  // `phase` is checking, passed, refused, outdated, working, unknown or over.
  let state;
  let status = {};

  function enter(next) {
    state = next;
    draw();
    if (next.phase !== "checking" && next.phase !== "passed" && document.activeElement.closest("form") === null) close.focus();
  }

  function draw() {
    const { phase, text } = state;
    const isUnsure = phase === "unknown" || (phase === "working" && Boolean(status.doubt));
    const isSent = ["working", "unknown", "over"].includes(phase);
    const attempt = phase === "working" && status.clusters?.[0]?.attempt;
    show(heading, title, isUnsure && ": outcome unknown");
    if (isUnsure) show(result, note("warning", "The outcome is unknown, because no answer has arrived. The request may have been carried out. Read the cluster's status and the audit log before you repeat it."));
    else if (phase === "working") show(result, attempt ? runningAttempt(attempt) : el("p", { class: "muted" }, "The request is sent."));
    else show(result, text);
    confirm.disabled = phase !== "passed";
    confirm.hidden = isSent;
    again.hidden = phase !== "outdated" && phase !== "refused";
    close.textContent = isSent ? "Close" : "Cancel";
    for (const input of [field, ...flags].filter(Boolean)) input.disabled = isSent || (phase === "outdated" && !isText);
  }

  const outdate = (...lines) => enter({ phase: "outdated", text: note("warning", lines.map((it, at) => el("p", {}, at ? it : el("b", {}, it)))) });

  const tellChange = (newest) => outdate(`${cluster.name} has changed since this dialog opened.`, ...(newest ? news(newest) : []));

  // A choice and a checkbox were made for the old facts, so only a typed text stays.
  async function askAgain() {
    enter({ phase: "checking", text: el("p", { class: "muted" }, "Making a dry run…") });
    const newest = await read().catch((error) => enter({ phase: "outdated", text: failure(error) }));
    if (newest && dialog.open && form.isConnected) ask(newest, describe, isText ? field.value : "");
  }

  async function check() {
    const mine = { phase: "checking", text: el("p", { class: "muted" }, "Making a dry run…") };
    enter(mine);
    let tag;
    const post = async (body) => {
      const response = await request(path, { body: { ...body, dry_run: true }, signal: AbortSignal.timeout(30_000) });
      tag ??= response.headers.get("ETag");
      return response.json();
    };
    const found = await rehearse(post).catch((error) => ({ text: failure(error) }));
    // The tag covers each later change. This read covers those between the page's status and the tag.
    const newest = await read().catch((error) => void Object.assign(found, { text: failure(error), hasPassed: false }));
    if (state !== mine) return;
    if (newest && news(newest).length > 0) tellChange(newest);
    else enter({ ...found, phase: found.hasPassed ? "passed" : "refused", tag });
  }

  async function onsubmit(event) {
    event.preventDefault();
    if (state.phase !== "passed") return;
    const { tag, plan } = state;
    enter({ phase: "working" });
    close.focus();
    try {
      enter({ phase: "over", text: note("info", await perform(async (body) => (await request(path, { body, tag })).json(), plan)) });
    } catch (error) {
      if (error.status === 412) tellChange(await read().catch(() => null));
      else enter({ phase: isUnknown(error) ? "unknown" : error.status === 400 ? "refused" : "over", text: failure(error) });
    }
  }

  listener = async (newest) => {
    const mine = state;
    status = newest;
    if (mine.phase === "working") return draw();
    if (mine.phase !== "passed") return;
    if (status.doubt) return outdate("The dry run no longer holds, because the cluster's state is unknown.");
    // The stream can be behind the dialog, so the leader confirms a change.
    const found = status.clusters && news(status.clusters[0]).length > 0 && await read().catch(() => null);
    if (found && state === mine && news(found).length > 0) tellChange(found);
  };

  if (isText) field.value = typed;
  for (const input of [!isText && field, ...flags].filter(Boolean)) input.onchange = check;
  const form = el("form", { onsubmit }, heading, field && el("label", {}, field.dataset.label, field),
    flags.map((it) => el("label", { class: "flag", hidden: it.name === "accept_loss" }, it, it.dataset.label)),
    result, el("div", { class: "buttons" }, again, close, confirm));
  dialog.replaceChildren(form);
  check();
  if (dialog.open) (field ?? close).focus();
  else dialog.showModal();
}

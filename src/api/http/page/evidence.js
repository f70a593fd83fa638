// Decides whether the newest status is still evidence, and says so if it is not.

import { advice, prose, time } from "./base.js";
import { el } from "./dom.js";

// A manager sends a status each second, and waits up to 2 s for its leader.
const FRESH_MS = 4000;

const lacksLeader = (status) => status.notice !== "" || status.group.leader === null || Boolean(status.group.headline);

export class Evidence {
  #newest;
  #group;
  #isLost = false;
  // When the newest status arrived, and the newest one from a leader with a majority.
  #heardAt;
  #ledAt;
  // The wait for the next status began then. One clock stands still while a laptop sleeps, and the other can be set back.
  #since = [];

  // Another view begins, with another stream.
  restart() {
    this.#newest = undefined;
    this.#since = [Date.now(), performance.now()];
  }

  take(status) {
    this.restart();
    [this.#newest, this.#group, this.#isLost, this.#heardAt] = [status, status.group, false, Date.now()];
    if (!lacksLeader(status)) this.#ledAt = this.#heardAt;
  }

  lose() {
    this.#isLost = true;
  }

  // Returns whether the status has just become too old.
  expire() {
    const isOver = !this.#isLost && Math.max(Date.now() - this.#since[0], performance.now() - this.#since[1]) > FRESH_MS;
    if (isOver) this.lose();
    return isOver;
  }

  // The newest status. With `doubt`, no view may give a verdict. With `doubt.isLost`, all its facts are of the past.
  status() {
    const status = this.#newest;
    if (this.#isLost) return { ...status, doubt: { isLost: true, at: this.#heardAt } };
    return { ...status, doubt: status && lacksLeader(status) && { isLost: false, at: this.#ledAt } };
  }

  // The other managers that serve a page, and were not known to be down.
  links(own) {
    return (this.#group?.managers ?? []).filter((it) => it.page_url && it.id !== own && it.role !== "silent");
  }
}

export function banner({ doubt, group, notice }, links) {
  const link = (it) => [" ", el("a", { href: it.page_url + location.hash, "data-key": it.id }, `m${it.id}\u00a0(${new URL(it.page_url).host})`)];
  const cause = doubt.isLost ? "this manager does not answer" : prose(group.headline?.cause ?? (notice || group.warnings[0] || "this manager knows no leader"));
  const age = doubt.at === undefined ? "" : ` The last data${doubt.isLost ? "" : " from a leader"} is from ${time(doubt.at)}.`;
  return [el("p", {}, el("b", {}, "State unknown:"), " ", cause, ".", age,
    doubt.isLost ? " Trying again." : group.headline && " Without a majority, no failover starts."),
    links.length > 0 && el("p", {}, "Try another manager:", links.map(link))];
}

export function groupLine({ group, doubt }) {
  if (!group) return "";
  if (doubt) return `${group.managers.length} managers, leader unknown`;
  const silent = group.managers.filter((manager) => manager.role === "silent").length;
  return `${group.managers.length} managers${silent ? `, ${silent} silent` : ""}, manager ${group.leader} leads`;
}

// The group's warnings and its remedy, without those that the banner has.
export function groupNotes({ group, doubt }) {
  if (doubt?.isLost) return [];
  const warnings = group.warnings.filter((it) => !doubt || (it !== group.headline?.cause && !it.startsWith("no quorum")));
  const box = (key, ...children) => el("div", { class: "note warning", "data-key": key }, children);
  return [group.headline && box("group", advice(group.headline)), warnings.map((it) => box("warning", prose(it)))];
}

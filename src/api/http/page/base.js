// The parts and the formats that all views share.

import { el } from "./dom.js";

export const badge = (tone, text) => el("span", { class: `badge ${tone}` }, text);

export const note = (tone, ...children) => el("div", { class: `note ${tone}` }, children);

export function keyed(key, node) {
  node.dataset.key = key;
  return node;
}

export const section = (heading, ...children) => el("section", { "data-key": heading }, el("h2", {}, heading), children);

export const table = (head, rows, attributes = {}) =>
  el("div", { class: "scroll" }, el("table", attributes, el("thead", {}, el("tr", {}, el("td"), head.map((it) => el("th", {}, it)))), el("tbody", {}, rows)));

export const row = (name, cells, attributes = {}) =>
  el("tr", { "data-key": name, ...attributes }, el("th", { scope: "row" }, name), cells.map((cell) => el("td", {}, cell)));

const QUOTED = /((?<![^\s(])`\S.*?(?<=\S)`(?=[.,;:)]*(?:\s|$)))/;

// A line breaks between a command's words, and not inside a flag.
const code = (text) => el("code", {}, text.split(" ").map((word, at) => [at > 0 && " ", el("span", {}, word)]));

// Sets text in backticks as code. Every character stays, because a backtick may belong to SQL or to a user's text.
// `commands` are the parts of the text that are known to be commands.
export function prose(text, commands = []) {
  const known = commands.map((it) => `\`${it}\``).find((it) => text.includes(it));
  if (known) return text.split(known).map((part, at) => [at > 0 && code(known), prose(part, commands)]);
  return text.split(QUOTED).map((part, at) => (at % 2 ? code(part) : part));
}

export const advice = ({ remedy, actions = [] }) => prose(remedy, actions.map((it) => it.command).filter(Boolean));

export const reason = (it) => [el("p", {}, prose(it.sentence)), it.remedy && el("p", { class: "muted" }, "Remedy: ", advice(it))];

// Times and durations have the form of `conclave report`.
export const time = (ms) => `${new Date(ms).toISOString().slice(0, 19).replace("T", " ")} UTC`;

export function duration(us) {
  if (us > 0 && us < 10_000) return `${(us / 1000).toFixed(1)} ms`;
  return us < 10_000_000 ? `${Math.floor(us / 1000)} ms` : `${(us / 1_000_000).toFixed(1)} s`;
}

export const roughly = (seconds) => (seconds < 120 ? `${seconds} s` : seconds < 7200 ? `${Math.floor(seconds / 60)} min` : `${Math.floor(seconds / 3600)} h`);

export function size(bytes) {
  const mib = Math.floor(bytes / 2 ** 20);
  return mib === 0 ? `${Math.ceil(bytes / 1024)} KiB` : mib < 1024 ? `${mib} MiB` : `${(mib / 1024).toFixed(1)} GiB`;
}

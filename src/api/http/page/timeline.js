// Failovers and switchovers: the steps of a running one, and the time line of a past one.

import { badge, duration, el, time } from "./base.js";

const TONES = { done: "ok", found_done: "ok", running: "warning", failed: "critical", unknown: "critical", planned: "unknown" };

export function runningAttempt(attempt) {
  const row = (step) => {
    const hasFailed = TONES[step.state] === "critical";
    const progress = step.progress?.of && el("progress", { value: step.progress.done, max: step.progress.of });
    return el("tr", {}, el("td", {}, step.sentence, hasFailed && el("p", { class: "muted" }, step.runs.at(-1).evidence)),
      el("td", {}, badge(TONES[step.state], step.state === "found_done" ? "done" : step.state), progress || null));
  };
  return [el("p", {}, `Stage: ${attempt.stage}. Cause: ${attempt.cause}.`, attempt.candidate && ` Candidate: ${attempt.candidate}.`),
    el("table", {}, el("tbody", {}, attempt.steps.map(row)))];
}

function picture(report) {
  const bars = report.steps.map((step) => {
    const runs = step.runs.filter((run) => run.ended_at_us !== null);
    return { text: step.sentence, spans: runs.map((run) => ({ from: run.ended_at_us - run.took_us, to: run.ended_at_us, tone: TONES[run.state] })) };
  }).filter((bar) => bar.spans.length > 0);
  const wait = report.by === "the group" ? "the managers notice the outage and vote" : "the outage lasts until an operator's request";
  if (report.detected_us > 0) bars.push({ text: wait, spans: [{ from: -report.detected_us, to: 0, tone: "warning" }] });
  if (bars.length === 0) return el("p", { class: "muted" }, "No times are on record.");
  bars.sort((a, b) => a.spans[0].from - b.spans[0].from);
  const first = Math.min(0, bars[0].spans[0].from);
  const whole = Math.max(1, ...bars.flatMap((bar) => bar.spans.map((span) => span.to - first)));
  const share = (us) => `${(100 * us) / whole}%`;
  const row = ({ text, spans }) => [
    el("span", {}, text),
    el("div", { class: "track", "aria-hidden": "true" },
      spans.map(({ from, to, tone }) => el("div", { class: `bar ${tone}`, style: { left: share(from - first), width: share(to - from) } })),
      report.writable_at_us !== null && el("div", { class: "mark", style: { left: share(report.writable_at_us - first) } })),
    el("span", { class: "muted" }, spans.at(-1).tone === "critical" && "failed, ", duration(spans.reduce((sum, span) => sum + span.to - span.from, 0)))];
  return [el("div", { class: "steps" }, bars.map(row)),
    el("p", { class: "muted" }, `The picture spans ${duration(whole)}.`,
      report.writable_at_us !== null && ` The vertical line is the moment when ${report.new_primary} became writable, after ${duration(report.writable_at_us - first)}.`)];
}

export function pastAttempt(report, isOpen) {
  const kind = report.write_block ? "switchover" : "failover";
  const tone = { promoted: report.write_block ? "ok" : "warning", aborted: "critical" }[report.outcome] ?? "warning";
  const change = report.new_primary ? `${report.old_primary} → ${report.new_primary}` : report.old_primary;
  return el("details", { open: isOpen },
    el("summary", { "data-key": report.id }, el("b", {}, report.id), " ", badge(tone, { promoted: kind, aborted: "undone" }[report.outcome] ?? report.outcome), ` ${change} `,
      el("span", { class: "muted" }, `${time(report.opened_wall_ms)}, by ${report.by}`)),
    el("p", {}, "Cause: ", report.cause),
    el("p", {}, "Result: ", report.outcome_sentence),
    report.loss && el("p", {}, "Data loss: ", report.is_loss_ruled_out ? "none" : report.loss),
    picture(report));
}

// Failovers and switchovers: the steps of a running one, and the time line of a past one.

import { badge, duration, prose, roughly, size, time } from "./base.js";
import { el } from "./dom.js";

// Green is kept for the present state, so the past has none.
const TONES = { done: "info", found_done: "info", running: "warning", failed: "critical", unknown: "critical", planned: "unknown" };

// The page names a failover at its top for this long.
const RECENT_MS = 24 * 3_600_000;

const LOSS = {
  none: " No acknowledged write was lost.", not_examined: " The old primary's last commits are not yet examined.",
  possible: " It may have lost writes.", lost: " It may have lost writes, which its report names.",
};

export function progress({ progress: it }) {
  if (!it) return false;
  const amount = it.unit === "transactions" ? String : size;
  const text = ` ${amount(it.done)}${it.of ? ` of ${amount(it.of)}` : ""}${it.left_s ? `, about ${roughly(it.left_s)} left` : ""}`;
  return el("div", { class: "muted" }, it.of > 0 && el("progress", { value: it.done, max: it.of }), text);
}

export function runningAttempt(attempt) {
  const row = (step) => el("tr", { "data-key": step.id },
    el("td", {}, step.sentence, TONES[step.state] === "critical" && el("p", { class: "muted" }, step.runs.at(-1)?.evidence), progress(step)),
    el("td", {}, badge(TONES[step.state], step.state === "found_done" ? "done" : step.state)));
  return [el("p", {}, `Stage: ${attempt.stage}. Cause: ${attempt.cause}.`, attempt.candidate && ` Candidate: ${attempt.candidate}.`),
    el("table", {}, el("tbody", {}, attempt.steps.map(row)))];
}

const isSwitchover = (report) => Boolean(report.write_block) || report.steps.some((step) => step.goal === "close_for_writes");

// A commit needs a writable primary, a route to it, and its ackers.
const writesAt = (report) => (report.awaits_ackers || report.published_at_us === null ? null : Math.max(report.published_at_us, report.acknowledged_at_us ?? 0));

// The figures of the lines `times` and `writes` in `conclave report`.
function times(report) {
  if (isSwitchover(report)) {
    const { us, is_bound: isBound } = report.write_block ?? {};
    return [report.ended_at_us === null ? "unknown, because the leader changed" : `${duration(report.ended_at_us)} in total`,
      typeof us === "number" && `; writes were blocked for ${duration(us)}${isBound ? " at most" : ""}`];
  }
  const us = writesAt(report);
  return [`detection ${duration(report.detected_us)}`,
    report.awaits_ackers && "; the first commit was last seen waiting for a semi-sync replica that is behind",
    us !== null && `, failover ${duration(us)}, total ${duration(report.detected_us + us)} until writes were possible`];
}

function picture(report) {
  const bars = report.steps.map((step) => {
    const runs = step.runs.filter((run) => run.ended_at_us !== null);
    return { text: step.sentence, spans: runs.map((run) => ({ from: run.ended_at_us - run.took_us, to: run.ended_at_us, tone: TONES[run.state] })) };
  }).filter((bar) => bar.spans.length > 0);
  const wait = (text, from, to) => to > from && bars.push({ text, spans: [{ from, to, tone: "warning" }] });
  wait(report.by === "the group" ? "the managers notice the outage and vote" : "the outage lasts until an operator's request", -report.detected_us, 0);
  wait("the first commit waits for a semi-sync replica that is behind", report.writable_at_us ?? Infinity, report.acknowledged_at_us);
  if (bars.length === 0) return false;
  bars.sort((a, b) => a.spans[0].from - b.spans[0].from);
  const mark = isSwitchover(report) ? null : writesAt(report);
  const first = Math.min(0, bars[0].spans[0].from);
  const whole = Math.max(1, (mark ?? 0) - first, ...bars.flatMap((bar) => bar.spans.map((span) => span.to - first)));
  const share = (us) => `${(100 * us) / whole}%`;
  const row = ({ text, spans }) => [
    el("span", {}, text),
    el("div", { class: "track", "aria-hidden": "true" },
      spans.map(({ from, to, tone }) => el("div", { class: `bar ${tone}`, style: { left: share(from - first), width: share(to - from) } })),
      mark !== null && el("div", { class: "mark", style: { left: share(mark - first) } })),
    el("span", { class: "muted" }, spans.at(-1).tone === "critical" && "failed, ", duration(spans.reduce((sum, span) => sum + span.to - span.from, 0)))];
  return [el("div", { class: "steps" }, bars.map(row)),
    mark !== null && el("p", { class: "muted" }, `The vertical line is the moment when writes on ${report.new_primary} were possible.`)];
}

export function pastAttempt(report, isOpen) {
  const kind = isSwitchover(report) ? "switchover" : "failover";
  const tone = report.outcome === "aborted" ? "critical" : report.outcome === "promoted" && kind === "switchover" ? "info" : "warning";
  const change = report.new_primary ? `${report.old_primary} → ${report.new_primary}` : report.old_primary;
  return el("details", { open: isOpen, "data-key": report.id },
    el("summary", {}, el("b", {}, report.id), " ", badge(tone, { promoted: kind, aborted: "undone" }[report.outcome] ?? report.outcome), ` ${change} `,
      el("span", { class: "muted" }, `${time(report.opened_wall_ms)}, by ${report.by}`)),
    el("p", {}, "Cause: ", report.cause),
    el("p", {}, "Result: ", prose(report.outcome_sentence)),
    el("p", {}, "Times: ", times(report)),
    report.loss && el("p", {}, "Data loss: ", prose(report.loss)),
    picture(report));
}

// The newest failover, also if a switchover has followed it. In an outage, the present cause matters more.
export function recentFailover(cluster, reports, now) {
  const report = reports.find((it) => it.outcome === "promoted" && !isSwitchover(it));
  if (!report || cluster.health === "critical" || now - report.opened_wall_ms > RECENT_MS) return false;
  // The status is newer than the report, and its problems rest on the same findings.
  const form = cluster.failed_over_wall_ms === report.opened_wall_ms ? cluster.loss_form : report.loss_form;
  return el("p", { class: "recent" }, el("b", {}, `Failover ${report.id}`), ` at ${time(report.opened_wall_ms)}: ${report.old_primary} → ${report.new_primary}.`, LOSS[form]);
}

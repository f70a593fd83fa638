//! Draws a run as an SVG time line: the clients' latency, the primaries, the leaders, and each host's faults.

use std::fmt::Write;

use conclave_lab::{Op, Outcome};

use crate::record::{Aim, Record};
use crate::world::World;

const WIDTH: f64 = 1400.0;
const LEFT: f64 = 90.0;
const RIGHT: f64 = WIDTH - 20.0;
/// The top and the height of the latency plot, and the height of a lane below it.
const TOP: f64 = 62.0;
const PLOT: f64 = 180.0;
const LANE: f64 = 26.0;

/// The latency axis runs from 1 ms to 10 s.
const DECADES: [&str; 5] = ["1 ms", "10 ms", "100 ms", "1 s", "10 s"];
/// A longer time without an acknowledged insert is shaded.
const OUTAGE_US: u64 = 200_000;

const HOSTS: [&str; 5] = ["#0072b2", "#009e73", "#8e5ea2", "#7a6a00", "#555555"];
const FAULT: &str = "#c2410c";

/// The picture. `title` is its first line.
pub fn time_line(record: &Record, title: &str) -> String {
    let through = record.clients.iter().filter(|client| client.aim == Aim::Address);
    let mut ops: Vec<&Op> = through.flat_map(|client| &client.ops).collect();
    ops.sort_by_key(|op| op.completed_us);
    let ends = ops
        .last()
        .map(|op| op.completed_us)
        .into_iter()
        .chain(record.actions.iter().map(|it| it.done_us));
    let from_us = record.began_us;
    let mut svg =
        Svg { text: String::new(), from_us, to_us: ends.fold(from_us + 1_000_000, u64::max) };
    let hosts: Vec<&String> = record.servers.iter().chain(&record.managers).collect();
    let lane = |number: usize| TOP + PLOT + 14.0 + number as f64 * LANE;
    let bottom = lane(2 + hosts.len());

    svg.label(LEFT, 22.0, "start", "font-size='16' font-weight='bold'", title);
    let key = "Dots: the slowest acknowledged insert of each moment, in its server's colour. Shaded: no insert was acknowledged. Triangles: injected faults.";
    svg.label(LEFT, 42.0, "start", "fill='#555'", key);
    svg.time_axis(bottom);
    svg.latency(&ops);
    svg.holders(lane(0), "primary", &record.primaries(), &record.servers);
    let leaders: Vec<(u64, &str)> =
        record.leaders.iter().map(|(at, name)| (*at, name.as_str())).collect();
    svg.holders(lane(1), "leader", &leaders, &record.managers);
    for (number, host) in hosts.iter().enumerate() {
        svg.faults(lane(2 + number), record, host);
    }
    let height = bottom + 28.0;
    format!(
        "<svg xmlns='http://www.w3.org/2000/svg' width='{WIDTH}' height='{height}' viewBox='0 0 {WIDTH} {height}' \
         font-family='sans-serif' font-size='12'>\n<rect width='100%' height='100%' fill='white'/>\n{}</svg>\n",
        svg.text
    )
}

struct Svg {
    text: String,
    from_us: u64,
    to_us: u64,
}

impl Svg {
    fn x(&self, us: u64) -> f64 {
        let share = us.saturating_sub(self.from_us) as f64 / (self.to_us - self.from_us) as f64;
        LEFT + share.min(1.0) * (RIGHT - LEFT)
    }

    fn add(&mut self, element: std::fmt::Arguments<'_>) {
        writeln!(self.text, "{element}").expect("a string takes any text");
    }

    fn label(&mut self, x: f64, y: f64, anchor: &str, style: &str, text: &str) {
        self.add(format_args!(
            "<text x='{x:.1}' y='{y:.1}' text-anchor='{anchor}' {style}>{}</text>",
            escape(text)
        ));
    }

    /// A bar in a lane. Its text is drawn if it fits, and is its tooltip in any case.
    fn bar(&mut self, y: f64, (from_us, to_us): (u64, u64), colour: &str, text: &str) {
        let (x, width) = (self.x(from_us), (self.x(to_us) - self.x(from_us)).max(1.0));
        self.add(format_args!("<rect x='{x:.1}' y='{y}' width='{width:.1}' height='18' fill='{colour}'><title>{}</title></rect>", escape(text)));
        if width > 7.0 * text.len() as f64 + 4.0 {
            self.label(x + width / 2.0, y + 13.0, "middle", "fill='white'", text);
        }
    }

    fn time_axis(&mut self, bottom: f64) {
        let seconds = (self.to_us - self.from_us) / 1_000_000;
        let step = [1, 2, 5, 10, 30, 60, 300]
            .into_iter()
            .find(|step| seconds / step <= 20)
            .unwrap_or(seconds / 20);
        for second in (0..=seconds).step_by(step as usize) {
            let x = self.x(self.from_us + second * 1_000_000);
            self.add(format_args!("<path d='M{x:.1} {TOP}V{bottom}' stroke='#e5e5e5'/>"));
            self.label(x, bottom + 16.0, "middle", "", &format!("{second} s"));
        }
    }

    /// `ops` are in the order of their completion.
    fn latency(&mut self, ops: &[&Op]) {
        let y = |us: u64| TOP + PLOT * (1.0 - ((us as f64 / 1e3).log10() / 4.0).clamp(0.0, 1.0));
        for (decade, name) in DECADES.iter().enumerate() {
            let y = y(1000 * 10_u64.pow(decade as u32));
            self.add(format_args!("<path d='M{LEFT} {y:.1}H{RIGHT}' stroke='#e5e5e5'/>"));
            self.label(LEFT - 8.0, y + 4.0, "end", "", name);
        }
        let acknowledged: Vec<&Op> =
            ops.iter().copied().filter(|op| op.outcome == Outcome::Ok).collect();
        let mut times: Vec<u64> = acknowledged.iter().map(|op| op.completed_us).collect();
        times.push(self.to_us);
        let mut free_from = 0.0;
        for pair in times.windows(2).filter(|pair| pair[1] - pair[0] > OUTAGE_US) {
            let (x, to, text) = (
                self.x(pair[0]),
                self.x(pair[1]),
                format!("{:.1} s", (pair[1] - pair[0]) as f64 / 1e6),
            );
            self.add(format_args!("<rect x='{x:.1}' y='{TOP}' width='{:.1}' height='{PLOT}' fill='{FAULT}' opacity='0.18'><title>{text}</title></rect>", to - x));
            let middle = (x + to) / 2.0;
            if middle >= free_from {
                self.label(middle, TOP - 4.0, "middle", &format!("fill='{FAULT}'"), &text);
                free_from = middle + 38.0;
            }
        }
        let column = |op: &Op| (self.x(op.completed_us) / 2.0) as u64;
        let latency = |op: &&Op| op.completed_us - op.invoked_us;
        let columns = acknowledged.chunk_by(|one, other| column(one) == column(other));
        let slowest: Vec<&Op> =
            columns.filter_map(|ops| ops.iter().copied().max_by_key(latency)).collect();
        for op in slowest {
            let (x, colour) = (
                self.x(op.completed_us),
                HOSTS[op.server_id.saturating_sub(1) as usize % HOSTS.len()],
            );
            self.add(format_args!(
                "<circle cx='{x:.1}' cy='{:.1}' r='1.5' fill='{colour}'/>",
                y(latency(&op))
            ));
        }
    }

    /// A lane that shows which of `names` holds a role. Any other name leaves a gap.
    fn holders(&mut self, y: f64, role: &str, changes: &[(u64, &str)], names: &[String]) {
        self.label(LEFT - 8.0, y + 13.0, "end", "font-weight='bold'", role);
        for (at, (from_us, name)) in changes.iter().enumerate() {
            let to_us = changes.get(at + 1).map_or(self.to_us, |next| next.0);
            if let Some(number) = names.iter().position(|it| it == name) {
                self.bar(y, (*from_us, to_us), HOSTS[number % HOSTS.len()], name);
            }
        }
    }

    fn faults(&mut self, y: f64, record: &Record, host: &str) {
        self.label(LEFT - 8.0, y + 13.0, "end", "", host);
        self.add(format_args!("<path d='M{LEFT} {}H{RIGHT}' stroke='#ccc'/>", y + 9.0));
        let (mut world, mut since) = (World::default(), self.from_us);
        for action in &record.actions {
            let before = condition(&world, host);
            world.apply(&action.deed);
            if before != condition(&world, host) {
                let at_us = if action.deed.is_fault() { action.at_us } else { action.done_us };
                before.into_iter().for_each(|text| self.bar(y, (since, at_us), FAULT, text));
                since = at_us;
            }
            if matches!(&action.deed, crate::record::Deed::Rebuild { server, .. } if server == host)
            {
                self.bar(y, (action.at_us, action.done_us), "#6b7280", "rebuild");
            }
        }
        condition(&world, host)
            .into_iter()
            .for_each(|text| self.bar(y, (since, self.to_us), FAULT, text));
        for action in record.actions.iter().filter(|action| action.deed.is_fault()) {
            let subject = action.deed.subject();
            if subject.split([' ', ',']).any(|word| word == host) {
                let (x, text) =
                    (self.x(action.at_us), escape(&format!("{} {subject}", action.deed.code())));
                self.add(format_args!(
                    "<path d='M{x:.1} {}l-5 -8h10z'><title>{text}</title></path>",
                    y + 3.0
                ));
            }
        }
    }
}

/// The worst fault of a host.
fn condition(world: &World, host: &str) -> Option<&'static str> {
    let conditions = [
        (world.off.contains(host), "off"),
        (world.down.contains(host), "down"),
        (world.stopped.contains(host), "paused"),
        (world.isolated.contains(host), "isolated"),
        (world.cuts.iter().any(|(from, to)| from == host || to == host), "cut"),
        (world.loss.contains_key(host), "loss"),
        (world.delay.contains_key(host), "delay"),
        (world.full.contains(host), "disk full"),
        (world.swapped.contains(host), "swapped"),
        (world.starved.contains(host), "no guard"),
    ];
    conditions.into_iter().find(|(is_so, _)| *is_so).map(|(_, text)| text)
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

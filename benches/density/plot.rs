//! Draws the figures as SVG: one panel for each, over the number of clusters. Both axes are linear.

use super::Figures;

const WIDTH: f64 = 200.0;
const HEIGHT: f64 = 130.0;
/// A panel with its margins.
const CELL: (f64, f64) = (290.0, 215.0);

type Panel = (&'static str, fn(&Figures) -> f64);

const PANELS: [Panel; 6] = [
    ("Leader's CPU, cores", |it| it.leader_cpu_cores),
    ("Leader's peak memory, MB", |it| it.leader_rss_mb as f64),
    ("Status, ms", |it| it.status_ms.round()),
    ("One failover, ms", |it| it.one_failover_ms.round()),
    ("Last of up to 100 failovers, ms", |it| it.storm_last_ms.round()),
    ("Raft elections", |it| it.terms as f64),
];

pub fn svg(runs: &[Figures]) -> String {
    let (width, height) = (CELL.0 * 3.0, CELL.1 * 2.0);
    let mut out = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" \
         font-family=\"sans-serif\" font-size=\"11\" fill=\"#222\">\n\
         <title>The cost of a group by its number of clusters</title>\n\
         <rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n"
    );
    for (at, (title, value)) in PANELS.into_iter().enumerate() {
        let (left, top) = ((at % 3) as f64 * CELL.0 + 40.0, (at / 3) as f64 * CELL.1 + 45.0);
        let points: Vec<_> = runs.iter().map(|run| (run.clusters as f64, value(run))).collect();
        out +=
            &format!("<g transform=\"translate({left} {top})\">\n{}</g>\n", panel(title, &points));
    }
    out + "</svg>\n"
}

fn panel(title: &str, points: &[(f64, f64)]) -> String {
    let most = |of: fn(&(f64, f64)) -> f64| points.iter().map(of).fold(f64::MIN_POSITIVE, f64::max);
    let (right, top) = (most(|it| it.0), most(|it| it.1));
    let place =
        |(x, y): (f64, f64)| ((x / right * WIDTH).round(), (HEIGHT - y / top * HEIGHT).round());
    let line: Vec<_> =
        points.iter().map(|it| place(*it)).map(|(x, y)| format!("{x},{y}")).collect();
    let mut out = format!(
        "<text y=\"-24\" font-size=\"13\" font-weight=\"bold\">{title}</text>\n\
         <path d=\"M0 0V{HEIGHT}H{WIDTH}\" fill=\"none\" stroke=\"#999\"/>\n\
         <text x=\"{}\" y=\"{}\" text-anchor=\"middle\" fill=\"#666\">clusters</text>\n\
         <polyline points=\"{}\" fill=\"none\" stroke=\"#1f6fb2\" stroke-width=\"2\"/>\n",
        WIDTH / 2.0,
        HEIGHT + 16.0,
        line.join(" ")
    );
    for (at, &(clusters, value)) in points.iter().enumerate() {
        let (x, y) = place((clusters, value));
        // The first points are close together, so the first label stands to the left.
        let (anchor, beside) = if at == 0 { ("end", x - 6.0) } else { ("middle", x) };
        out += &format!(
            "<circle cx=\"{x}\" cy=\"{y}\" r=\"3\" fill=\"#1f6fb2\"/>\n\
             <text x=\"{beside}\" y=\"{}\" text-anchor=\"{anchor}\">{value}</text>\n\
             <text x=\"{x}\" y=\"{}\" text-anchor=\"middle\" fill=\"#666\">{clusters}</text>\n",
            y - 7.0,
            HEIGHT + 16.0
        );
    }
    out
}

//! Draws a year as a time line, with one row for each week.

use std::ops::Range;

use super::calendar::Entry;

const ROW: usize = 17;
/// The left end and the greatest width of a week's bar.
const BARS: (f64, f64) = (350.0, 360.0);

pub struct Week {
    pub entry: Entry,
    pub span: Range<u64>,
    /// The spans without writes.
    pub pauses: Vec<Range<u64>>,
}

impl Week {
    pub fn keeps_its_bound(&self) -> bool {
        seconds(&self.pauses) <= self.entry.bound as f64
    }

    pub fn summary(&self) -> String {
        let (all, paused) = (seconds(std::slice::from_ref(&self.span)), seconds(&self.pauses));
        format!("{all:.0} s, {paused:.1} s without writes, bound {} s", self.entry.bound)
    }
}

pub struct Report {
    pub title: String,
    pub weeks: Vec<Week>,
    /// The spans without protection.
    pub unprotected: Vec<Range<u64>>,
    pub acknowledged: usize,
}

pub fn within(spans: &[Range<u64>], week: &Range<u64>) -> Vec<Range<u64>> {
    spans
        .iter()
        .map(|it| it.start.max(week.start)..it.end.min(week.end))
        .filter(|it| !it.is_empty())
        .collect()
}

fn seconds(spans: &[Range<u64>]) -> f64 {
    spans.iter().map(|it| it.end - it.start).sum::<u64>() as f64 / 1e6
}

impl Report {
    fn summary(&self) -> String {
        let all = seconds(&self.weeks.iter().map(|it| it.span.clone()).collect::<Vec<_>>());
        let (unprotected, silent) = (
            self.weeks.iter().map(|it| seconds(&within(&self.unprotected, &it.span))).sum::<f64>(),
            self.weeks.iter().map(|it| seconds(&it.pauses)).sum::<f64>(),
        );
        format!(
            "{} events in {all:.0} s: {silent:.0} s without writes (pauses over 0.5 s), {unprotected:.0} s without protection; all {} acknowledged writes are kept",
            self.weeks.len(),
            self.acknowledged
        )
    }

    fn row(&self, (number, week): (usize, &Week), longest: u64) -> String {
        let (y, scale) = (66 + ROW * number, BARS.1 / longest as f64);
        let bar = |span: &Range<u64>, colour| {
            let (x, width) = (
                BARS.0 + (span.start - week.span.start) as f64 * scale,
                (span.end - span.start) as f64 * scale,
            );
            format!(
                r#"<rect x="{x:.1}" y="{}" width="{width:.1}" height="12" fill="{colour}"/>"#,
                y - 10
            )
        };
        let kind = format!("{:?}", week.entry.kind).to_lowercase();
        let mut out = format!(
            r#"<text x="10" y="{y}">{number}</text><text x="34" y="{y}">{kind}</text><text x="82" y="{y}">{}</text>"#,
            week.entry.name
        );
        out += &bar(&week.span, "#cfe3d4");
        for ((spans, colour), x) in [&self.unprotected, &week.pauses]
            .into_iter()
            .zip(["#e8b04a", "#b3261e"])
            .zip([800, 890])
        {
            let spans = within(spans, &week.span);
            out.extend(spans.iter().map(|it| bar(it, colour)));
            out += &format!(
                r#"<text x="{x}" y="{y}" text-anchor="end">{:.1} s</text>"#,
                seconds(&spans)
            );
        }
        out + "\n"
    }

    /// Prints the summary, and draws the year into the file that the variable `REPORT` names.
    pub fn write(&self) {
        println!("{}", self.summary());
        let Ok(path) = std::env::var("REPORT") else { return };
        let longest = self.weeks.iter().map(|it| it.span.end - it.span.start).max().unwrap();
        let rows: String = (1..).zip(&self.weeks).map(|it| self.row(it, longest)).collect();
        let svg = format!(
            r##"<svg xmlns="http://www.w3.org/2000/svg" width="900" height="{}" font-family="sans-serif" font-size="11.5">
<rect width="100%" height="100%" fill="white"/><text x="10" y="20" font-weight="bold">{}</text><text x="10" y="38">{}</text>
<g font-weight="bold"><text x="10" y="62">week</text><text x="{}" y="62">time; the longest bar is {} s</text>
<text x="800" y="62" text-anchor="end" fill="#9a6a00">no protection</text><text x="890" y="62" text-anchor="end" fill="#b3261e">no writes</text></g>
{rows}</svg>
"##,
            80 + ROW * self.weeks.len(),
            self.title,
            self.summary(),
            BARS.0,
            longest / 1_000_000
        );
        std::fs::write(&path, svg).unwrap();
        println!("the time line is in {path}");
    }
}

//! The progress bar of a clone. A terminal gets one line that is redrawn, and a log one line for each tenth.

use std::io::{IsTerminal, Write, stdout};

use conclave_core::{
    model::{Amount, Progress, Unit},
    ports::Clock,
};

use crate::{adapters::mysql::CloneProgress, clock::SystemClock};

const WIDTH: u64 = 30;

pub(super) struct Bar {
    is_terminal: bool,
    last: Option<CloneProgress>,
    pace: Option<Progress>,
}

impl Bar {
    pub(super) fn new() -> Self {
        Self { is_terminal: stdout().is_terminal(), last: None, pace: None }
    }

    pub(super) fn show(&mut self, progress: CloneProgress) {
        if progress.total == 0 {
            return;
        }
        let before = self.last.replace(progress);
        let (amount, now) = (
            Amount { unit: Unit::BytesBrought, done: progress.done, of: Some(progress.total) },
            SystemClock.now(),
        );
        let pace = Progress::after(self.pace.as_ref(), amount, now);
        let left = self.pace.insert(pace).left(now);
        let line = |it| {
            line(it)
                + &left
                    .map(|it| format!(", about {} s left", it.0.div_ceil(1_000_000)))
                    .unwrap_or_default()
        };
        // The clone goes on if the output is closed.
        let mut out = stdout();
        if self.is_terminal {
            let _ = write!(out, "\r{}\x1b[K", line(progress)).and_then(|()| out.flush());
        } else if before.is_none_or(|before| percent(before) / 10 != percent(progress) / 10) {
            let _ = writeln!(out, "{}", line(progress));
        }
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        if self.is_terminal && self.last.is_some() {
            let _ = writeln!(stdout());
        }
    }
}

fn percent(CloneProgress { done, total }: CloneProgress) -> u64 {
    (done.saturating_mul(100) / total.max(1)).min(100)
}

fn line(progress: CloneProgress) -> String {
    let (percent, filled) = (percent(progress), percent(progress) * WIDTH / 100);
    let bar: String = (0..WIDTH).map(|at| if at < filled { '#' } else { '.' }).collect();
    format!("[{bar}] {percent:>3}%  {} of {} MiB", progress.done >> 20, progress.total >> 20)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bar_shows_the_share_and_stays_within_its_width_when_the_estimate_is_too_low() {
        let line = |done: u64| line(CloneProgress { done: done << 20, total: 300 << 20 });
        assert_eq!(line(100), "[#########.....................]  33%  100 of 300 MiB");
        assert_eq!(line(400), "[##############################] 100%  400 of 300 MiB");
    }
}

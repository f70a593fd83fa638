//! Decides how long a pass pauses for the sake of the applications.

use std::time::Duration;

/// Up to this share of busy cores, a pass does not pause.
const QUIET: f64 = 0.25;

/// On a saturated server, a pass pauses this many times as long as it has worked.
const FACTOR: f64 = 24.0;

const LONGEST: Duration = Duration::from_secs(5);

/// The share of a server's cores that the applications keep busy. It rises at once, and falls slowly.
#[derive(Clone, Copy, Debug, Default)]
pub struct Load(f64);

impl Load {
    /// Takes one look at each server: its running statements, and its cores.
    pub fn note(&mut self, servers: impl IntoIterator<Item = (u64, u64)>) {
        let shares =
            servers.into_iter().map(|(running, cores)| running as f64 / cores.max(1) as f64);
        let share = shares.fold(0.0, f64::max).min(2.0);
        self.0 = share.max(0.75 * self.0 + 0.25 * share);
    }

    pub fn pause_after(self, worked: Duration) -> Duration {
        worked.mul_f64(FACTOR * ((self.0 - QUIET) / (1.0 - QUIET)).clamp(0.0, 1.0)).min(LONGEST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_follows_the_busiest_server_at_once_and_ends_gradually() {
        let mut load = Load::default();
        let mut pause = |running| {
            load.note([(0, 16), (running, 16)]);
            load.pause_after(Duration::from_millis(50)).as_millis()
        };
        assert_eq!([0, 4, 10, 40].map(&mut pause), [0, 0, 600, 1200]);
        let later: Vec<_> = (0..10).map(|_| pause(0)).collect();
        assert!(later[0] > 1000 && later[9] == 0, "{later:?}");
    }
}

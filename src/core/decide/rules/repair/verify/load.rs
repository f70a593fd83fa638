//! Decides how long a pass pauses for the sake of the applications.

use std::time::Duration;

/// Up to this share of busy cores, a pass does not pause.
const QUIET: f64 = 0.25;

/// On a saturated server, a pass pauses this many times as long as it has worked.
const FACTOR: f64 = 24.0;

/// A pause lasts at most a second for this many bytes. Round trips and waits for a core lengthen the work, but add no load.
const BYTES_PER_S: f64 = 4_000_000.0;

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

    pub fn pause_after(self, worked: Duration, bytes: u64) -> Duration {
        let full = (worked.as_secs_f64() * FACTOR).min(bytes as f64 / BYTES_PER_S);
        let share = ((self.0 - QUIET) / (1.0 - QUIET)).clamp(0.0, 1.0);
        Duration::from_secs_f64(full * share).min(LONGEST)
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
            load.pause_after(Duration::from_millis(125), 20_000_000).as_millis()
        };
        assert_eq!([0, 4, 10, 40].map(&mut pause), [0, 0, 1500, 3000]);
        let later: Vec<_> = (0..10).map(|_| pause(0)).collect();
        assert!(later[0] > 1000 && later[9] == 0, "{later:?}");
    }

    #[test]
    fn slow_read_of_few_bytes_gets_a_short_pause() {
        let mut load = Load::default();
        load.note([(40, 2)]);
        assert_eq!(load.pause_after(Duration::from_millis(300), 500_000).as_millis(), 125);
    }
}

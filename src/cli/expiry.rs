//! The flag `--for` of `conclave pause` and `conclave drain`.

use super::{
    Failure,
    reach::{Reach, caller, ensure},
};
use crate::api::pb::{InterveneRequest, Intervention, admin_client::AdminClient};

/// The time after which a pause or a drain ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Expiry {
    seconds: u64,
    text: String,
}

impl std::str::FromStr for Expiry {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let units = [('s', 1), ('m', 60), ('h', 3_600), ('d', 86_400)];
        let seconds = units.into_iter().find_map(|(unit, factor)| {
            text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(factor)
        });
        let seconds = seconds.filter(|it| (1..=365 * 86_400).contains(it));
        Ok(Self {
            seconds: seconds.ok_or("write a time from 1s to 365d, such as 30m or 2h")?,
            text: text.into(),
        })
    }
}

impl Expiry {
    /// `server` is empty for the pause.
    pub async fn set(&self, reach: &Reach, cluster: &str, server: &str) -> Result<(), Failure> {
        let (what, seconds) = (Intervention::Expire.into(), self.seconds);
        let ask = InterveneRequest {
            caller: caller(),
            cluster: cluster.into(),
            server: server.into(),
            what,
            seconds,
            tls_key: String::new(),
        };
        let kind = if server.is_empty() { "pause" } else { "drain" };
        let set = ensure(&reach.managers()?, ask, AdminClient::intervene).await;
        set.map_err(|it| {
            Failure::refused(format!(
                "the {kind} is in force, but will NOT end by itself: {}",
                it.text()
            ))
        })?;
        println!("the {kind} ends by itself in {}", self.text);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_needs_a_unit_and_has_limits() {
        let seconds = |text: &str| text.parse::<Expiry>().ok().map(|it| it.seconds);
        assert_eq!(["90s", "30m", "2h", "1d"].map(seconds), [90, 1_800, 7_200, 86_400].map(Some));
        assert_eq!(
            ["30", "0s", "-1m", "366d", "1.5h", "99999999999999999999d", ""].map(seconds),
            [None; 7]
        );
    }
}

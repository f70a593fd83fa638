//! A group that has skipped release 0.2.3 while one of its managers is older.

use conclave_core::state::GroupState;

use super::{Pair, caller};
use crate::api::{
    document::{Health, StatusDocument},
    pb::{PauseRequest, StatusRequest},
};

#[tokio::test]
async fn group_in_an_older_format_refuses_changes_and_status_gives_the_way_out() {
    let pair = Pair::start(false).await;
    for (format, is_too_old) in [(GroupState::SUPPORTED - 1, true), (GroupState::SUPPORTED, false)]
    {
        pair.world.story.lock().unwrap().group.format = format;
        for manager in [1, 2] {
            let mut there = pair.call_plain(manager).await;
            let ask = StatusRequest { caller: caller(), ..Default::default() };
            let json = there.status(ask).await.unwrap().into_inner().json;
            let status: StatusDocument = serde_json::from_str(&json).unwrap();
            let warnings = status.group.warnings.iter().filter(|it| it.contains("before 0.2.3"));
            assert_eq!(warnings.count(), usize::from(is_too_old), "{json}");
            assert_eq!(status.group.health == Health::Critical, is_too_old, "{json}");
            let protection = status.clusters[0].protection.as_ref().unwrap();
            assert_eq!(protection.reason == "no_quorum", is_too_old, "{json}");
        }
        let ask = PauseRequest { caller: caller(), cluster: "app1".into(), ..Default::default() };
        let refusal = pair.call_plain(2).await.pause(ask).await.err();
        assert_eq!(refusal.is_some(), is_too_old, "{refusal:?}");
        assert!(refusal.is_none_or(|it| it.message().contains("conclave group replace")));
    }
}

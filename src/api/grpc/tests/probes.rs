//! The pace and the deadline of the managers' probes, as an operator sees them.

use super::{Pair, caller};
use crate::{
    api::{document::StatusDocument, handle::Pacing, pb::StatusRequest},
    cli::print::{self, Paint},
};

#[tokio::test]
async fn status_names_stretched_probes_and_warns_only_of_late_ones() {
    let pair = Pair::start(false).await;
    let mut leader = pair.call_plain(1).await;
    for (stretch_percent, delay_us, stretch, delay) in
        [(0, 0, None, None), (150, 0, Some(2.5), None), (150, 300_000, Some(2.5), Some(300_000))]
    {
        pair.world.pacing.lock().unwrap().insert(2, Pacing { stretch_percent, delay_us });
        let ask = StatusRequest { caller: caller(), ..StatusRequest::default() };
        let json = leader.status(ask).await.unwrap().into_inner().json;
        let status: StatusDocument = serde_json::from_str(&json).unwrap();
        let manager = status.group.managers.iter().find(|it| it.id == 2).unwrap();
        assert_eq!((manager.probe_stretch, manager.probe_delay_us), (stretch, delay));
        let text = print::status(&status, Paint::Plain);
        assert_eq!(
            text.contains("routine probes are stretched: 2.5x on m2"),
            stretch.is_some(),
            "{text}"
        );
        for words in ["the group is overloaded", "late on manager 2"] {
            assert_eq!(text.contains(words), delay.is_some(), "{text}");
        }
    }
}

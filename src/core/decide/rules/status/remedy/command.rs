//! The options of the failover command that status prints.

use crate::{
    decide::{
        case::Case,
        rules::failover::{interval, request},
        view::OperatorRequest,
    },
    model::{Actor, Refusal, ServerName, advice::Failover},
};

/// The mildest `conclave failover` that the gate would accept. `None`: no flag is enough.
pub(crate) fn failover(case: Case<'_>, wanted: Option<&ServerName>) -> Option<Failover> {
    let Case { view, cluster, .. } = case;
    let ignores_interval = interval::left_ms(view, cluster) > 0;
    let is_accepted = |it: &Failover| {
        let request = OperatorRequest {
            interval_waived: it.ignores_interval,
            asserted_dead: it.asserts_death,
            accepts_loss: it.accepts_loss,
            switchover: None,
            ..OperatorRequest::switchover(Actor::Group, wanted.cloned())
        };
        // The command asks for fresh votes.
        let refusals = request::refusals(view, &cluster.definition.name, Some(&request));
        refusals.iter().all(|it| it.is_passing() || matches!(it, Refusal::NotDown { .. }))
    };
    [(false, false), (true, false), (false, true), (true, true)]
        .map(|(asserts_death, accepts_loss)| Failover {
            ignores_interval,
            asserts_death,
            accepts_loss,
        })
        .into_iter()
        .find(is_accepted)
}

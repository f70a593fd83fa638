//! Remedies for one cluster: the catalogue's text with the real names, and with commands that work
//! in the cluster's mode.

use conclave_core::{
    decide::{
        View,
        rules::status::remedy::{self, fill},
    },
    model::{ClusterDefinition, ClusterName, Mode, Note, Problem, Refusal},
};

use super::{problem_remedy, refusal_remedy};

/// What to do about a refusal in this cluster.
pub fn of_refusal(cluster: &ClusterName, refusal: &Refusal) -> String {
    fill(refusal_remedy(refusal), cluster, refusal.server())
}

/// The mildest action that ends a refusal in the cluster's present state.
pub(crate) fn of_refusal_now(view: &View, cluster: &ClusterName, refusal: &Refusal) -> String {
    let text = remedy::of_refusal(view, cluster, refusal).text(refusal, refusal_remedy(refusal));
    fill(&text, cluster, refusal.server())
}

/// [`of_problem`], unless the managers are doing that work.
pub(crate) fn of_problem_now(
    view: &View,
    definition: &ClusterDefinition,
    problem: &Problem,
) -> String {
    match remedy::of_problem(view, &definition.name, problem) {
        Some(text) => fill(&text, &definition.name, problem.server()),
        None => of_problem(&definition.name, Some(definition), problem),
    }
}

/// The remedy of a note in this cluster.
pub(crate) fn of_note(cluster: &ClusterName, note: &Note) -> String {
    fill(note.remedy(), cluster, note.server())
}

/// What to do about a problem in this cluster. Without its definition, the remedy fits `quorum` mode.
pub fn of_problem(
    cluster: &ClusterName,
    definition: Option<&ClusterDefinition>,
    problem: &Problem,
) -> String {
    let Some(definition) = definition else {
        return fill(problem_remedy(problem), cluster, problem.server());
    };
    let text = in_this_setup(definition, problem).unwrap_or_else(|| problem_remedy(problem));
    let grants = format!("`conclave grants --user {}`", definition.admin_account);
    fill(text, cluster, problem.server()).replace("`conclave grants`", &grants)
}

/// Another remedy where the catalogue's command would do nothing, or needs a step before it.
fn in_this_setup(definition: &ClusterDefinition, problem: &Problem) -> Option<&'static str> {
    // `conclave cluster harden` checks nothing in the other modes.
    if matches!(problem, Problem::Requirement { .. }) && definition.mode != Mode::Quorum {
        return Some("Change this setting on SERVER.");
    }
    let Problem::Former { server } = problem else { return None };
    let server = definition.server(server)?;
    Some(match conclave_core::decide::rules::server::member::can_start(server) {
        true => "Run `conclave rejoin CLUSTER SERVER`. It also starts mysqld if that is stopped.",
        false => {
            "Start mysqld on SERVER if it is stopped, then run `conclave rejoin CLUSTER SERVER`."
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn app1() -> ClusterDefinition {
        let text = include_str!("../../../deploy/samples/app1.toml");
        crate::config::cluster::parse("app1.toml", text).expect("the sample is right")
    }

    #[test]
    fn every_placeholder_is_replaced_by_a_real_name() {
        let app1 = app1();
        let of_refusals = Refusal::examples()
            .into_iter()
            .map(|it| (refusal_remedy(&it), it.server().cloned(), of_refusal(&app1.name, &it)));
        let of_problems = Problem::examples().into_iter().map(|it| {
            (problem_remedy(&it), it.server().cloned(), of_problem(&app1.name, Some(&app1), &it))
        });
        for (text, server, filled) in of_refusals.chain(of_problems) {
            assert!(!filled.contains("CLUSTER") && !filled.contains("SERVER"), "{filled}");
            assert_eq!(text.contains("CLUSTER"), filled.contains("app1"), "{filled}");
            let is_named = server.is_some_and(|server| filled.contains(server.as_str()));
            assert_eq!(text.contains("SERVER"), is_named, "{filled}");
        }
    }

    #[test]
    fn name_that_contains_a_placeholder_stays_whole() {
        let filled = fill("drain CLUSTER SERVER", &"MY_SERVER".into(), Some(&"CLUSTER1".into()));
        assert_eq!(filled, "drain MY_SERVER CLUSTER1");
    }

    #[test]
    fn harden_is_advised_only_in_quorum_mode() {
        let problem = Problem::Requirement { server: "db2".into(), what: "a setting".into() };
        let advises_harden = |mode| {
            let app1 = ClusterDefinition { mode, ..app1() };
            of_problem(&app1.name, Some(&app1), &problem).contains("conclave cluster harden app1")
        };
        let modes = [Mode::Quorum, Mode::Fenced, Mode::BestEffort];
        assert_eq!(modes.map(advises_harden), [true, false, false]);
    }

    #[test]
    fn former_primary_without_a_service_is_started_by_hand() {
        let mut app1 = app1();
        let problem = Problem::Former { server: "db1".into() };
        app1.servers[0].service = Some("mysql".into());
        assert!(of_problem(&app1.name, Some(&app1), &problem).starts_with("Run `conclave rejoin"));
        app1.servers[0].service = None;
        assert!(of_problem(&app1.name, Some(&app1), &problem).starts_with("Start mysqld on db1"));
    }
}

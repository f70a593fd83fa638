//! The part of status that the judges read. It comes from the same rules as the status of a real manager.

use conclave_core::{
    decide::{
        case::Case,
        rules::{
            failover::request,
            server::check,
            status::{forecast, headline, note, problem, protection, remedy},
        },
    },
    model::{
        Refusal, ServerName,
        advice::{Advice, Step},
    },
};
use conclave_search::{Action, Forecast, Reason, Status};

use crate::world::World;

fn action(step: Step) -> Action {
    Action {
        kind: step.action.code().into(),
        when: step.when.code().into(),
        server: step.server.as_ref().map(ToString::to_string),
        command: step.command().unwrap_or_default(),
        args: step.arguments,
    }
}

impl World {
    /// The leader's status; `None`: no leader answers.
    pub fn status(&self) -> Option<Status> {
        let leader =
            self.managers.get(&self.consensus.leader()?).filter(|it| it.is_awake(&self.sim))?;
        let (view, name) = (&leader.view, &self.cluster);
        let (cluster, _) = view.cluster(name).filter(|_| view.term.is_some())?;
        let (problems, forecasts) = (problem::list(view, name), forecast::list(view, name));
        let findings = check::findings(Case::of(view, name)?);
        // `conclave explain` has the refusals of the present moment.
        let present = request::refusals(view, name, None);
        let found =
            headline::Assessment { problems: &problems, forecasts: &forecasts, refusals: &present };
        let signs = protection::Signs::of(view, name, found, &findings);
        let (level, _) = protection::Reason::of(&signs).row();
        let top = headline::of(view, name, found);

        let mut commands = Vec::new();
        let mut reason = |code: &str,
                          server: Option<&ServerName>,
                          sentence: String,
                          advice: &Advice,
                          is_shown: bool| {
            let steps = advice.steps(name);
            let typed = steps.iter().filter(|it| is_shown && it.action.is_command());
            commands.extend(typed.map(|it| (code.to_owned(), action(it.clone()))));
            let (server, remedy) =
                (server.map(ToString::to_string), steps.into_iter().map(action).collect());
            Reason { code: code.into(), server, sentence, remedy }
        };
        let first = top.headline.map(|it| reason("headline", None, it.cause, &it.remedy, true));
        for it in note::list(view, name) {
            reason(it.code(), it.server(), it.sentence(), &remedy::of_note(view, name, &it), true);
        }
        let mut reasons = Vec::new();
        for it in &problems {
            reasons.push(reason(
                it.code(),
                it.server(),
                it.sentence(),
                &remedy::of_problem(view, name, it),
                true,
            ));
        }
        let entry = reasons.iter().zip(&top.is_consequence).find(|it| !it.1).map(|it| it.0.clone());
        let shown = forecasts.iter().flat_map(|it| &it.refusals).map(|it: &Refusal| (it, true));
        for (it, is_shown) in shown.chain(present.iter().map(|it| (it, false))) {
            let of = if is_shown { remedy::of_forecast } else { remedy::of_refusal };
            reasons.push(reason(
                it.code(),
                it.server(),
                it.sentence(),
                &of(view, name, it),
                is_shown,
            ));
        }
        Some(Status {
            primary: cluster.primary().map(ToString::to_string).unwrap_or_default(),
            is_protected: level == protection::Level::Full,
            is_sound: level.trusts_forecasts(),
            reasons,
            remedy: first.or(entry).map(|it| it.remedy).unwrap_or_default(),
            commands,
            is_at_rest: problems.is_empty() && cluster.attempt.is_none(),
            held: cluster
                .members
                .iter()
                .filter(|it| it.1.hold.is_some())
                .map(|it| it.0.to_string())
                .collect(),
            has_routine: cluster.routine.as_ref().is_some_and(|it| it.item().is_some()),
            forecasts: forecasts
                .iter()
                .map(|it| Forecast {
                    fails_over: it.to.is_some(),
                    may_lose: it.possible_loss.is_some(),
                    backlog_ms: it.catch_up_ms.0,
                })
                .collect(),
        })
    }
}

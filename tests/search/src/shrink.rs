//! Reduces a failing story to the fewest conditions and faults.

use crate::Story;

/// The smallest story that is found by leaving out one part at a time, for which `fails` still holds.
pub fn shrink(story: &Story, mut fails: impl FnMut(&Story) -> bool) -> Story {
    let mut smallest = story.clone();
    while let Some(smaller) = simpler(&smallest).into_iter().find(&mut fails) {
        smallest = smaller;
    }
    smallest
}

fn simpler(story: &Story) -> Vec<Story> {
    let mut out = Vec::new();
    let mut with = |change: &dyn Fn(&mut Story)| {
        let mut next = story.clone();
        change(&mut next);
        out.push(next);
    };
    for at in 0..story.past.len() {
        with(&|it| _ = it.past.remove(at));
    }
    for at in 0..story.conditions.len() {
        with(&|it| drop(it.conditions.remove(at)));
    }
    if story.operation.is_some() {
        with(&|it| it.operation = None);
    }
    if story.job.is_some() {
        with(&|it| it.job = None);
    }
    for at in 0..story.triggers.len() {
        with(&|it| _ = it.triggers.remove(at));
    }
    for (at, (_, servers)) in story.conditions.iter().enumerate().filter(|it| it.1.1.len() > 1) {
        (0..servers.len()).for_each(|one| with(&|it| drop(it.conditions[at].1.remove(one))));
    }
    if story.job.as_ref().is_some_and(|(_, _, done)| *done > 1) {
        with(&|it| it.job.iter_mut().for_each(|(_, _, done)| *done -= 1));
    }
    if story.cluster.has_proxy {
        with(&|it| it.cluster.has_proxy = false);
    }
    if story.cluster.heals {
        with(&|it| it.cluster.heals = false);
    }
    out
}

//! Compares the definition of one object.

use conclave_core::{
    decide::rules::repair::verify::Dispute,
    model::comparison::{Differences, Found, Holder, Instance, Omission, Pass},
};

use super::{
    book::Halt,
    servers::{Job, Servers},
    settle::{Differing, settle, suspects},
};
use crate::adapters::mysql::compare::{Layout, Part, without_equal_times};

impl Servers<'_> {
    /// Returns the indexes of the replicas with another definition.
    pub async fn definition(
        &mut self,
        job: &mut Job,
        layout: Option<&Layout>,
        replication_accounts: &[String],
    ) -> Result<Vec<usize>, Halt> {
        let probe = self.primary.definition((&job.cursor.object, layout), replication_accounts);
        let (ours, theirs) = self.on_all(job, |it| Box::pin(it.read(&probe, 1))).await;
        let (ours, mut others) = (ours?.pop().unwrap_or_default(), Vec::new());
        for (at, sample) in theirs {
            let parts = without_equal_times(&suspects(&ours, &sample?.pop().unwrap_or_default()));
            let ends = (&mut *self.book, &mut self.primary, &mut self.sides[at]);
            let mut settled =
                settle(ends, (parts, Dispute::default()), |_| probe.clone(), 100).await?;
            let keys =
                without_equal_times(&settled.differing.iter().map(|it| it.key.clone()).collect());
            settled
                .differing
                .retain(|it| keys.contains(&it.key) && Part::of(&it.key) != Part::LocalTime);
            let head = settled.differing.iter().find(|it| Part::of(&it.key) == Part::Head);
            // The other parts of an object that one server lacks say nothing more.
            let found = match head.map(Differing::holder) {
                Some(Holder::Primary) => vec![Found::Missing],
                Some(Holder::Replica) => vec![Found::Extra],
                Some(Holder::Both) | None => {
                    others.extend(
                        (!settled.differing.is_empty() || settled.omission.is_some()).then_some(at),
                    );
                    findings(&settled.differing)
                        .chain(settled.omission.map(Found::Omitted))
                        .collect()
                }
            };
            found.into_iter().for_each(|it| self.report(job, at, it));
        }
        Ok(others)
    }
}

fn findings(differing: &[Differing]) -> impl Iterator<Item = Found> + use<> {
    let (salted, others): (Vec<_>, Vec<_>) =
        differing.iter().partition(|it| Part::of(&it.key) == Part::Password);
    let salted = salted.into_iter().filter(|it| it.holder() == Holder::Both).take(Pass::KEYS);
    let accounts: Vec<String> = salted.filter_map(|it| it.key.last().cloned()).collect();
    let mut parts = Differences::default();
    for part in &others {
        let key = part.key.join(" ").trim_end().to_owned();
        parts.add(Instance { key, holder: part.holder(), columns: Vec::new() }, 1, 0);
    }
    let columns = || others.iter().filter(|it| Part::of(&it.key) == Part::Column);
    let (has_columns, lacks_columns) =
        (columns().next().is_some(), columns().any(|it| it.holder() == Holder::Primary));
    let of_parts =
        (parts.total() > 0).then_some(Found::OtherParts { parts, has_columns, lacks_columns });
    of_parts
        .into_iter()
        .chain((!accounts.is_empty()).then_some(Found::Omitted(Omission::Salted(accounts))))
}

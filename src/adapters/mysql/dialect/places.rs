//! Where in binary logs does a server of MySQL's stand that gives its transactions no GTIDs?
//!
//! Asked only of these, after the usual look: `SHOW BINARY LOG STATUS` waits for commits under way.

use conclave_core::model::{Applier, GtidSet, LogPoint, ServerFacts};
use mysql_async::Row;

use crate::adapters::mysql::{
    RESCUE_CHANNEL,
    reply::{Named, Odd},
};

/// An applier with nothing left to do: all of its relay logs are read, and no worker is busy. Threads
/// without a word about their state are busy.
pub(super) const IS_THROUGH: &str = "SELECT \
    COALESCE(SUM(COALESCE(STATE, '') LIKE '%has read all relay log%'), 0) > 0 \
    AND SUM(COALESCE(STATE, '') NOT LIKE '%has read all relay log%' \
    AND COALESCE(STATE, '') NOT LIKE 'Waiting for an event from Coordinator%') = 0 AS is_through \
    FROM information_schema.processlist WHERE USER = 'system user'";

/// Its own place; that of the rescue channel, which is committed with each transaction; whether there
/// is anything left to execute; and whether it is on its way to GTIDs, which came with channels.
pub(super) fn ask(status: &str, has_channels: bool) -> String {
    match has_channels {
        true => format!(
            "{status}; SELECT Master_log_name AS file, Master_log_pos AS position \
             FROM mysql.slave_relay_log_info WHERE Channel_name = '{RESCUE_CHANNEL}'; {IS_THROUGH}; \
             SELECT @@gtid_mode AS gtid_mode"
        ),
        false => format!(
            "{status}; SELECT 0 FROM DUAL WHERE 1 = 0; {IS_THROUGH}; SELECT 'OFF' AS gtid_mode"
        ),
    }
}

/// Whether what was rescued is executed, as the reply to [`IS_THROUGH`] says.
pub(super) fn tell_through(facts: &mut ServerFacts, sets: &[Vec<Row>]) -> Result<(), Odd> {
    let row = sets.first().and_then(|rows| rows.first()).map(Named);
    let row = row.ok_or_else(|| Odd("the server returned no applier status".into()))?;
    if row.flag("is_through")? {
        facts.rescue = Some(Applier::Off);
    }
    Ok(())
}

/// Puts places where others have GTIDs.
pub(super) fn tell(facts: &mut ServerFacts, sets: &[Vec<Row>]) -> Result<(), Odd> {
    let [own, rescue, through, mode] = sets else {
        return Err(Odd(format!(
            "expected 4 result sets about binlog positions, found {}",
            sets.len()
        )));
    };
    let through = through.first().map(Named).zip(mode.first().map(Named));
    let (through, mode) =
        through.ok_or_else(|| Odd("the server returned no applier status".into()))?;
    // On its way to GTIDs or from them, it has some that matter.
    if !mode.text("gtid_mode")?.starts_with("OFF") {
        return Ok(());
    }
    let is_through = through.flag("is_through")?;
    let place = |row: &Row, file: &str, position: &str| {
        let row = Named(row);
        Ok::<_, Odd>(LogPoint { file: row.text(file)?, position: row.value(position)? })
    };
    let before = |uuid: &str, place: &LogPoint| {
        if uuid.is_empty() || place.file.is_empty() {
            return Ok(GtidSet::empty());
        }
        let odd = || {
            Odd(format!(
                "{}:{} is not a binlog position that can be compared",
                place.file, place.position
            ))
        };
        GtidSet::before(uuid, place).ok_or_else(odd)
    };
    facts.purged = GtidSet::empty();
    facts.log_end = own.first().map(|row| place(row, "File", "Position")).transpose()?;
    // On a server with one channel, recovered transactions lie beyond the stopped receiver's position.
    let may_recover = facts.has_one_channel() && facts.is_receiver_off();
    let Some(replica) = &mut facts.replica else {
        facts.executed = before(&facts.uuid, &facts.log_end.clone().unwrap_or_default())?;
        return Ok(());
    };
    replica.retrieved = GtidSet::empty();
    let may_have_work =
        replica.applied_to != replica.read_to || may_recover && replica.applier == Applier::On;
    replica.is_untold = may_have_work && !is_through;
    let source = &replica.source_uuid;
    facts.executed = before(source, &replica.applied_to)?;
    if let Some(applier) = &mut facts.rescue {
        if let Some(row) = rescue.first() {
            let place = place(row, "file", "position")?;
            facts.executed = facts.executed.union(&before(source, &place)?);
            facts.rescued_to = Some(place);
        }
        if *applier == Applier::On && is_through {
            *applier = Applier::Off;
        }
    }
    Ok(())
}

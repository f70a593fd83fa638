//! A session's prepared statements. The client knows them by the proxy's ids, which outlive a move.

use std::{collections::BTreeMap, sync::Arc};

use crate::{memory::Share, protocol::Reader, sql::Effects};

/// MariaDB's clients name the last prepared statement so.
const LAST: u32 = u32::MAX;

/// The bytes of `COM_STMT_EXECUTE` before the bitmap of NULL values.
const EXECUTE_HEAD: usize = 10;

#[derive(Default)]
pub(crate) struct Statement {
    /// `None`: the memory had no room for it.
    pub(crate) sql: Option<Vec<u8>>,
    /// The default database at the time of the preparation.
    pub(crate) database: Vec<u8>,
    /// `sql_mode` and the character sets of that time.
    pub(crate) parsing: Vec<u8>,
    pub(crate) effects: Arc<Effects>,
    pub(crate) parameters: u16,
    /// The id on the present server connection.
    pub(crate) server_id: Option<u32>,
    /// The parameters' types, which a client sends only when they change.
    pub(crate) types: Vec<u8>,
    /// The server holds long data or an open cursor.
    pub(crate) is_in_use: bool,
    /// The share of `--max-memory` that a large text takes.
    pub(crate) _memory: Option<Share>,
}

impl Statement {
    /// Notes the types in a `COM_STMT_EXECUTE`, or adds the known ones. A new server connection knows none.
    pub(crate) fn complete(&mut self, execute: &mut Vec<u8>) {
        let count = usize::from(self.parameters);
        let flag = EXECUTE_HEAD + count.div_ceil(8);
        match execute.get(flag).filter(|_| count > 0) {
            Some(0) if !self.types.is_empty() => {
                drop(execute.splice(flag..=flag, [1].iter().chain(&self.types).copied()))
            }
            Some(0) | None => {}
            Some(_) => {
                self.types =
                    execute.get(flag + 1..flag + 1 + 2 * count).unwrap_or_default().to_vec()
            }
        }
    }
}

#[derive(Default)]
pub(super) struct Statements {
    all: BTreeMap<u32, Statement>,
    last: u32,
    /// The last preparation has succeeded.
    has_last: bool,
}

impl Statements {
    /// The id for the statement that is being prepared.
    pub(super) fn next_id(&mut self) -> u32 {
        self.has_last = false;
        loop {
            self.last = self.last % (LAST - 1) + 1;
            if !self.all.contains_key(&self.last) {
                return self.last;
            }
        }
    }

    pub(super) fn insert(&mut self, statement: Statement) {
        self.has_last = true;
        self.all.insert(self.last, statement);
    }

    /// The id that a command names.
    pub(super) fn id_in(&self, packet: &[u8]) -> Option<u32> {
        let id = Reader(packet.get(1..)?).u32().ok()?;
        Some(if id == LAST && self.has_last { self.last } else { id })
            .filter(|id| self.all.contains_key(id))
    }

    pub(super) fn get(&mut self, id: Option<u32>) -> Option<&mut Statement> {
        self.all.get_mut(&id?)
    }

    pub(super) fn remove(&mut self, id: Option<u32>) -> Option<Statement> {
        self.all.remove(&id?)
    }

    pub(super) fn is_any_in_use(&self) -> bool {
        self.all.values().any(|it| it.is_in_use)
    }

    /// Each statement is prepared again when it is next used.
    pub(super) fn detach(&mut self) {
        self.all.values_mut().for_each(|it| it.server_id = None);
    }

    /// Forgets all statements. Their ids are not used again.
    pub(super) fn clear(&mut self) {
        self.all.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn execution_without_types_gets_those_of_the_last_one() {
        let mut statement = Statement { parameters: 1, ..Statement::default() };
        let typed = b"\x17\x01\0\0\0\0\x01\0\0\0\0\x01\x01\x80\x05";
        statement.complete(&mut typed.to_vec());
        let mut untyped = b"\x17\x01\0\0\0\0\x01\0\0\0\0\0\x05".to_vec();
        statement.complete(&mut untyped);
        assert_eq!(untyped, typed);
    }
}

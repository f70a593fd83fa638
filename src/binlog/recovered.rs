//! Finds the statements that MariaDB's crash recovery has logged.

use conclave_core::model::GtidSet;

use super::{Chain, Fault, FileFault, Files, Gtid, Header, Kind, Need, Scan, event::HEADER, head};

/// The GTIDs up to the last such statement in the file with this number.
///
/// The recovery runs before the server takes connections, in a thread with the id 0. A statement's event begins with that id.
/// **Source:** MariaDB, `ddl_log_execute_recovery` in `sql/ddl_log.cc`.
///
/// # Errors
/// The file cannot be read.
pub async fn find(files: &impl Files, chain: &Chain, number: usize) -> Result<GtidSet, FileFault> {
    let mut found = GtidSet::empty();
    let file = &chain.files[number];
    if !head(files, file).await?.format.is_first_after_start() {
        return Ok(found);
    }
    let read = async |at, len: u64| {
        let need = Need { at, len: len as usize };
        files.read(&file.name, need).await.map_err(|why| Fault::Read { why }.of(&file.name))
    };
    let mut scan = Scan::new(files, chain, number);
    while let Some(transaction) = scan.next().await? {
        let (Gtid::MariaDb(gtid), [span]) = (transaction.gtid, &transaction.spans[..]) else {
            break;
        };
        let first = read(span.begin, HEADER).await?.first_chunk().map(Header::parse);
        let Some(at) =
            first.map(|it| span.begin + u64::from(it.len)).filter(|_| span.file == number)
        else {
            break;
        };
        let second = read(at, HEADER + 4).await?;
        let is_statement =
            |it: Header| it.kind() == Kind::Query && at + u64::from(it.len) == span.end;
        if !(second.first_chunk().map(Header::parse).is_some_and(is_statement)
            && second.ends_with(&[0; 4]))
        {
            break;
        }
        found = found.union(&GtidSet::up_to(gtid.origin(), gtid.number));
    }
    Ok(found)
}

//! Finds the end of a crashed primary's binlog that a rewind may cut.

use conclave_core::model::{
    GtidSet, Known,
    rewind::{Miss, Tail},
};

use super::{
    Chain, Fault, FileFault, Files, Gtid, Header, Kind, Need, Previous, Scan, Span, Wanted,
    event::HEADER,
    head, rollback,
    tail::{beyond, torn},
};

/// The codes of MariaDB's events `Annotate_rows` and `Table_map`.
const BEFORE_ROWS: [u8; 2] = [160, 19];

/// The transactions beyond `known`, if crash recovery rolls them back after a cut. `dir` holds the files.
///
/// # Errors
/// A file cannot be read.
pub async fn find(
    files: &impl Files,
    (dir, chain): (&str, &Chain),
    known: &Known,
) -> Result<Result<Tail, Miss>, FileFault> {
    let found = beyond(files, chain, known, Wanted::Beyond(&known.gtids)).await?;
    let (Some(file), false) = (chain.files.last(), found.spans.is_empty()) else {
        return Ok(Err(Miss::NothingToCut));
    };
    let (last, format) = (chain.files.len() - 1, head(files, file).await?.format);
    let span = match found.spans[..] {
        [span] if span.file == last && !format.is_in_use() => return Ok(Err(Miss::ShutDown)),
        [span] if span.file == last && span.end + torn(chain, &found) == file.len => span,
        _ => return Ok(Err(Miss::NotAtEnd)),
    };
    if !is_of_primary(files, chain, known).await? {
        return Ok(Err(Miss::NotAtEnd));
    }
    let read = async |at, len: u64| {
        let need = Need { at, len: len as usize };
        files.read(&file.name, need).await.map_err(|why| Fault::Read { why }.of(&file.name))
    };
    // An XID event shows that InnoDB has prepared the transaction.
    let xid_len = HEADER + 8 + format.trailer();
    let mut scan = Scan::from(files, chain, last, span.begin);
    while let Some(transaction) = scan.next().await? {
        let [Span { begin, end, .. }] = transaction.spans[..] else {
            return Ok(Err(Miss::NotPlain));
        };
        let is_xid = |it: Header| {
            it.kind() == Kind::Xid && u64::from(it.len) == xid_len && it.end == transaction.end
        };
        let ending = read(end.saturating_sub(xid_len), HEADER).await?;
        let has_xid = ending.first_chunk().map(Header::parse).is_some_and(is_xid);
        if let Gtid::MariaDb(_) = transaction.gtid {
            // A statement that has changed no row has an XID too, but InnoDB has prepared nothing. Recovery would keep it.
            let header = async |at| Ok(read(at, HEADER).await?.first_chunk().map(Header::parse));
            let gtid_len = header(begin).await?.map_or(0, |it| it.len);
            let second: Option<Header> = header(begin + u64::from(gtid_len)).await?;
            match has_xid && second.is_some_and(|it| BEFORE_ROWS.contains(&it.code)) {
                true => continue,
                false => return Ok(Err(Miss::NotPlain)),
            }
        }
        if has_xid {
            continue;
        }
        let start = read(begin, rollback::START.min(end - begin)).await?;
        if !rollback::is_undone(&start, end - begin, format.trailer()) {
            return Ok(Err(Miss::NotPlain));
        }
    }
    if found.transactions != found.gtids.count() {
        return Ok(Err(Miss::NotPlain));
    }
    Ok(Ok(Tail {
        gtids: found.gtids,
        file: format!("{dir}/{}", file.name),
        at: span.begin,
        len: file.len,
    }))
}

/// Whether the process that wrote the last file was the primary: a replica has read one of its files, or has received one of
/// its transactions. Only the first file after a start of mysqld has a creation time.
async fn is_of_primary(
    files: &impl Files,
    chain: &Chain,
    known: &Known,
) -> Result<bool, FileFault> {
    for file in chain.files.iter().rev() {
        let head = head(files, file).await?;
        let has_later = match &head.previous {
            Previous::MySql(before) => !known.gtids.is_subset(before),
            Previous::MariaDb(list) => {
                let before = list.iter().map(|it| GtidSet::up_to(it.origin(), it.number));
                !known.gtids.beyond(&GtidSet::union_of(before)).is_empty()
            }
            Previous::Unsaid => false,
        };
        if has_later || known.up_to.as_ref().is_some_and(|it| it.file == file.name) {
            return Ok(true);
        }
        if head.format.is_first_after_start() {
            break;
        }
    }
    Ok(false)
}

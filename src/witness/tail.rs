//! The newest binlog file of a copy. Zeros follow its transactions, so most syncs change neither its length nor its extents.

use std::{fs::File, io, os::unix::fs::FileExt, path::Path};

use conclave_binlog::{Checksum, Format, Gtid};

/// The most bytes that wait in memory for their write.
pub(crate) const BUFFER: usize = 256 << 10;

/// The file grows by this many zeros at a time.
const ROOM: usize = 512 << 10;

/// Removes the zeros behind the last event of a file that is saved for an operator, because `mysqlbinlog` reports an error there.
pub(crate) fn cut_zeros(path: &Path) -> io::Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    let (length, mut at, mut header) = (file.metadata()?.len(), 4, [0; 13]);
    while file.read_exact_at(&mut header, at).is_ok() {
        let [.., a, b, c, d] = header;
        match u32::from_le_bytes([a, b, c, d]) {
            0 => break,
            size => at += u64::from(size),
        }
    }
    let Some(rest) = length.checked_sub(at).filter(|it| *it <= ROOM as u64) else { return Ok(()) };
    let mut rest = vec![0; rest as usize];
    file.read_exact_at(&mut rest, at)?;
    if rest.iter().all(|it| *it == 0) { file.set_len(at) } else { Ok(()) }
}

pub(crate) struct Tail {
    file: File,
    pub(crate) format: Format,
    written: u64,
    /// The end of the zeros.
    prepared: u64,
    buffer: Vec<u8>,
    /// The end of the last complete transaction.
    pub(crate) committed: u64,
    /// The complete transactions that are not synced yet.
    unsynced: Vec<Gtid>,
}

impl Tail {
    /// The file has this length, and is durable.
    pub(crate) fn new(file: File, format: Format, length: u64) -> Self {
        let (buffer, unsynced) = Default::default();
        Self {
            file,
            format,
            written: length,
            prepared: length,
            buffer,
            committed: length,
            unsynced,
        }
    }

    pub(crate) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= BUFFER { self.write() } else { Ok(()) }
    }

    pub(crate) fn take_back(&mut self, bytes: u64) -> io::Result<()> {
        let end = self.written + self.buffer.len() as u64 - bytes;
        self.buffer.truncate(end.saturating_sub(self.written) as usize);
        if end < self.written {
            (self.written, self.prepared) = (end, end);
            self.file.set_len(end)?;
        }
        Ok(())
    }

    pub(crate) fn commit(&mut self, gtid: Gtid) {
        self.committed = self.written + self.buffer.len() as u64;
        self.unsynced.push(gtid);
    }

    /// Returns the transactions that this call has made durable.
    pub(crate) fn sync(&mut self) -> io::Result<Vec<Gtid>> {
        // A second sync after a failed one could succeed without the data.
        let unsynced = std::mem::take(&mut self.unsynced);
        if !unsynced.is_empty() {
            self.write()?;
            self.prepare();
            self.file.sync_data()?;
        }
        Ok(unsynced)
    }

    /// Drops everything after this durable length, the zeros too.
    pub(crate) fn cut(&mut self, length: u64) -> io::Result<()> {
        (self.buffer, self.unsynced) = (Vec::new(), Vec::new());
        (self.written, self.prepared, self.committed) = (length, length, length);
        if self.file.metadata()?.len() != length {
            self.file.set_len(length)?;
            self.file.sync_data()?;
        }
        Ok(())
    }

    fn write(&mut self) -> io::Result<()> {
        self.file.write_all_at(&self.buffer, self.written)?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    /// A power cut can leave zeros inside an unsynced event, and only a checksum shows that.
    fn prepare(&mut self) {
        if self.written >= self.prepared && self.format.checksum == Checksum::Crc32 {
            self.prepared = self.written + ROOM as u64;
            // A full disk only makes the next syncs slower.
            drop(self.file.write_all_at(&vec![0; ROOM], self.written));
        }
    }
}

//! Keeps the transactions of a discarded copy that the primary lacks.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom, Write},
    path::Path,
};

use conclave_core::model::GtidSet;

use crate::{
    directory,
    store::{self, Store},
};

/// Writes them to binlog files in the folder `CLUSTER.saved`. Only an operator deletes those. If the disk is full or a file
/// is damaged, the whole file is moved there.
pub(crate) fn save(store: &Store, has: &GtidSet) -> io::Result<()> {
    let segments = &store.record.segments;
    let ends = segments.iter().skip(1).map(|it| &it.previous).chain([&store.received]);
    for (segment, end) in segments.iter().zip(ends) {
        let (lacking, path) = (end.beyond(&segment.previous).beyond(has), segment.path(&store.dir));
        if lacking.is_empty() || !path.exists() {
            continue;
        }
        let folder = directory::make_saved(&store.dir)?;
        let target = folder.join(format!(
            "{}.{}",
            store.record.id,
            path.file_name().unwrap_or_default().display()
        ));
        extract(&path, segment.bytes, has, &target).or_else(|_| fs::rename(&path, &target))?;
        File::open(&folder)?.sync_all()?;
        tracing::warn!(
            "the primary lacks {lacking}; these transactions are saved in {}",
            target.display()
        );
    }
    Ok(())
}

fn extract(path: &Path, bytes: u64, has: &GtidSet, target: &Path) -> io::Result<()> {
    let (format, ranges) = store::missing(path, 0..bytes, has, &Default::default())?;
    let (mut from, mut to) = (File::open(path)?, store::create(target)?);
    to.write_all(&format.file_head())?;
    for range in ranges {
        from.seek(SeekFrom::Start(range.start))?;
        io::copy(&mut (&from).take(range.end - range.start), &mut to)?;
    }
    to.sync_all()
}

//! Keeps the transactions of a discarded copy that the primary lacks, or may lack.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::fs::DirBuilderExt,
    path::Path,
};

use conclave_core::model::GtidSet;

use crate::store::{self, Store};

/// Writes them to binlog files in the folder `CLUSTER.saved`. Only an operator deletes those. If the disk is full or a file
/// is damaged, the whole file is moved there.
pub(crate) fn save(store: &Store, has: &GtidSet) -> io::Result<()> {
    let (folder, segments) = (store.dir.with_extension("saved"), &store.record.segments);
    let ends = segments.iter().skip(1).map(|it| &it.previous).chain([&store.received]);
    for (segment, end) in segments.iter().zip(ends) {
        let (lacking, path) = (end.beyond(&segment.previous).beyond(has), segment.path(&store.dir));
        if lacking.is_empty() || !path.exists() {
            continue;
        }
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
        let target = folder.join(format!(
            "{}.{}",
            store.record.id,
            path.file_name().unwrap_or_default().display()
        ));
        extract(&path, segment.bytes, has, &target).or_else(|_| fs::rename(&path, &target))?;
        sync(&folder)?;
        tracing::warn!(
            "the primary lacks {lacking}; these transactions are saved in {}",
            target.display()
        );
    }
    Ok(())
}

/// Moves every binlog file of a copy that does not open to that folder, because its transactions are not known. `label`
/// is unique, so no earlier file is replaced.
pub(crate) fn set_aside(dir: &Path, label: &str) -> io::Result<()> {
    let (folder, files) = (dir.with_extension("saved"), store::binlog_files(dir)?);
    if files.is_empty() {
        return Ok(());
    }
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
    sync(&folder)?;
    for file in files {
        let name = format!("damaged-{label}.{}", file.file_name().display());
        fs::rename(file.path(), folder.join(name))?;
    }
    tracing::warn!("the binlog files of the damaged copy are saved in {}", folder.display());
    sync(&folder)
}

/// Makes a folder and its entries durable.
fn sync(folder: &Path) -> io::Result<()> {
    folder.ancestors().take(2).try_for_each(|it| File::open(it)?.sync_all())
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

//! Bytes on their way into a file of another host, which says piece by piece what lies on its disk.

use std::time::Duration;

use conclave_binlog::Sink;
use russh::ChannelMsg;
use sha2::{Digest, Sha256};
use tokio::{io::AsyncWriteExt, time::timeout};

use super::script::{Script, script};
use super::{
    command::quote,
    files::Names,
    session::{Channel, Held},
};

/// What is brought is written and read back in pieces of so many bytes.
const PIECE: u64 = 16 << 20;

/// Takes a file from its input, and prints the checksum of each piece of it as it lies there. Nothing is synced:
/// its server needs the disk while it executes the part before, and what a power cut takes is brought again. A server
/// that executes it writes it once more, into its tables and its own binary log: one whose disk would be
/// full then is not given it.
const WRITER: Script = script!("upload.sh");

/// The script that takes that many bytes.
pub(super) fn script(names: &Names, data_dir: &str, bytes: u64) -> String {
    let Names { prefix, upload, term } = names;
    format!(
        "file={}\nprefix={}\nterm={term}\ndata_dir={}\nbytes={bytes}\n{WRITER}",
        quote(upload),
        quote(prefix),
        quote(data_dir)
    )
}

/// The checksums of the pieces that [`WRITER`] is given: it prints the same.
#[derive(Default)]
struct Pieces {
    bytes: u64,
    /// Of the piece that is not whole yet.
    sum: Cksum,
    sums: Vec<String>,
}

/// What `cksum` says, which takes a tenth of the time of any other tool that every host has: SSH sees to the way,
/// and events have sums of their own.
/// **Source:** POSIX, "cksum".
struct Cksum {
    hasher: crc32fast::Hasher,
    bytes: u64,
}

impl Default for Cksum {
    fn default() -> Self {
        // Its register begins with zeros.
        Self { hasher: crc32fast::Hasher::new_with_initial(u32::MAX), bytes: 0 }
    }
}

impl Cksum {
    fn update(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        self.feed(bytes);
    }

    /// The same polynomial as everywhere, but the first bit of a byte is its highest.
    fn feed(&mut self, bytes: &[u8]) {
        let mut turned = [0; 4096];
        for part in bytes.chunks(turned.len()) {
            let turned = &mut turned[..part.len()];
            turned.iter_mut().zip(part).for_each(|(to, from)| *to = from.reverse_bits());
            self.hasher.update(turned);
        }
    }

    fn finish(mut self) -> String {
        let len = self.bytes.to_le_bytes();
        let digits = len.len() - self.bytes.leading_zeros() as usize / 8;
        self.feed(&len[..digits]);
        format!("{} {}", self.hasher.finalize().reverse_bits(), self.bytes)
    }
}

impl Pieces {
    fn add(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let room = (PIECE - self.bytes % PIECE) as usize;
            let (now, later) = bytes.split_at(bytes.len().min(room));
            self.sum.update(now);
            self.bytes += now.len() as u64;
            if self.bytes.is_multiple_of(PIECE) {
                self.sums.push(std::mem::take(&mut self.sum).finish());
            }
            bytes = later;
        }
    }

    /// The last one may be empty.
    fn finish(mut self) -> Vec<String> {
        self.sums.push(self.sum.finish());
        self.sums
    }
}

/// Bytes on their way into a file of another host. Its [`WRITER`] says piece by piece what lies there.
pub(super) struct Upload<'a> {
    channel: Held,
    patience: Duration,
    told: &'a (dyn Fn(u64) + Send + Sync),
    /// Bytes to leave out of what comes next: the head of a further part repeats the magic that only a file's
    /// beginning has.
    pub(super) skip: usize,
    sent: Pieces,
    /// What the host has printed, how it ended, and whether it says nothing more.
    said: String,
    status: Option<u32>,
    is_over: bool,
}

/// What a binary log file begins with, before its first event.
pub(super) const MAGIC: usize = 4;

impl Sink for Upload<'_> {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        let skip = std::mem::take(&mut self.skip).min(bytes.len());
        let bytes = &bytes[skip..];
        self.sent.add(bytes);
        let (mut writer, patience) = (Box::pin(self.channel.make_writer()), self.patience);
        // A host that has ended takes no more, and nothing but its last words tells so. What is not read of them would
        // hold up the whole session in the end.
        let sending = async {
            tokio::select! {
                biased;
                () = async { while self.hear().await {} } => false,
                sent = writer.write_all(bytes) => sent.is_ok(),
            }
        };
        match timeout(patience, sending).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(self.fate().await),
            Err(_) => Err(format!(
                "the host accepted no data of the upload for {} ms",
                patience.as_millis()
            )),
        }
    }
}

impl<'a> Upload<'a> {
    pub(super) fn new(
        channel: Channel,
        patience: Duration,
        told: &'a (dyn Fn(u64) + Send + Sync),
    ) -> Self {
        Self {
            channel: channel.into(),
            patience,
            told,
            skip: 0,
            sent: Pieces::default(),
            said: String::new(),
            status: None,
            is_over: false,
        }
    }

    /// Takes the next thing that the host says. `false`: it says nothing more.
    async fn hear(&mut self) -> bool {
        if self.is_over && self.status.is_some() {
            return false;
        }
        match self.channel.wait().await {
            Some(ChannelMsg::Data { data } | ChannelMsg::ExtendedData { data, .. }) => {
                self.said.push_str(&String::from_utf8_lossy(&data));
                let pieces = self.said.lines().filter(|line| is_sum(line)).count() as u64;
                (self.told)(self.sent.bytes.min(pieces * PIECE));
            }
            Some(ChannelMsg::ExitStatus { exit_status }) => self.status = Some(exit_status),
            Some(ChannelMsg::Eof) => self.is_over = true,
            Some(ChannelMsg::ExitSignal { .. } | ChannelMsg::Close) | None => return false,
            Some(_) => {}
        }
        true
    }

    /// Hears it out; `false`: it says nothing for so long, and does not end.
    async fn hear_out(&mut self, patience: Duration) -> bool {
        while let Ok(has_more) = timeout(patience, self.hear()).await {
            if !has_more {
                return true;
            }
        }
        false
    }

    /// Why the host takes no more.
    async fn fate(&mut self) -> String {
        self.hear_out(Duration::from_secs(1)).await;
        let said: Vec<&str> = self.said.lines().filter(|line| !is_sum(line)).collect();
        if said.is_empty() { "the SSH connection broke".into() } else { said.join("; ") }
    }

    /// All of it lies there as it was sent: how many bytes, and a checksum of them.
    pub(super) async fn finish(mut self) -> Result<(u64, String), String> {
        let sent = self.channel.eof().await;
        sent.map_err(|error| format!("the SSH connection broke: {error}"))?;
        if !self.hear_out(self.patience).await {
            return Err(format!("no answer for {} ms", self.patience.as_millis()));
        }
        if self.status != Some(0) {
            return Err(self.fate().await);
        }
        let bytes = self.sent.bytes;
        let wanted = self.sent.finish();
        let found: Vec<&str> = self.said.lines().collect();
        match wanted == found {
            true => Ok((bytes, hex::encode(Sha256::digest(wanted.join("\n").as_bytes())))),
            false => Err(format!(
                "the file was uploaded, but it is damaged on the disk: its cksum values should be {}, but are {}",
                wanted.join(", "),
                found.join(", ")
            )),
        }
    }
}

fn is_sum(line: &str) -> bool {
    line.split(' ').count() == 2 && line.bytes().all(|byte| byte == b' ' || byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use std::{
        fs,
        io::Write,
        path::Path,
        process::{Command, Stdio},
    };

    use super::*;

    /// Runs the script of term 7 in that directory, with these bytes: how it ended, and what it printed.
    fn run(dir: &Path, announced: u64, bytes: &[u8]) -> (bool, String) {
        let path = |name: &str| dir.join(name).display().to_string();
        let (prefix, upload) = (path("a rescue"), path("a rescue.3.t7.upload"));
        let script = script(&Names { prefix, upload, term: 7 }, &path(""), announced);
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut shell = shell.spawn().unwrap();
        // One that refuses does not read.
        drop(shell.stdin.take().unwrap().write_all(bytes));
        let output = shell.wait_with_output().unwrap();
        (output.status.success(), String::from_utf8(output.stdout).unwrap())
    }

    fn names(dir: &Path) -> Vec<String> {
        let entries = fs::read_dir(dir).unwrap();
        let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<String> = names.collect();
        names.sort();
        names
    }

    #[test]
    fn host_says_of_each_piece_on_its_disk_what_was_sent() {
        for len in [5, PIECE as usize, PIECE as usize + 5] {
            let bytes: Vec<u8> = (0..len).map(|at| (at / 3) as u8).collect();
            let mut sent = Pieces::default();
            bytes.chunks(1 << 20).for_each(|part| sent.add(part));
            let dir = tempfile::tempdir().unwrap();
            let file = dir.path().join("a rescue.3.t7.upload");
            fs::write(&file, "of an earlier run, and longer than what comes now").unwrap();
            let (is_whole, said) = run(dir.path(), len as u64, &bytes);
            assert!(is_whole, "{said}");
            assert_eq!(said.lines().collect::<Vec<_>>(), sent.finish(), "{len}");
            assert_eq!(fs::metadata(&file).unwrap().len(), len as u64);
        }
    }

    #[test]
    fn what_does_not_fit_on_the_disk_is_not_begun() {
        let dir = tempfile::tempdir().unwrap();
        let (is_whole, said) = run(dir.path(), 1 << 55, b"x");
        assert!(!is_whole && said.contains(" needs 34359738369 MB in "), "{said}");
        assert!(names(dir.path()).is_empty());
    }

    #[test]
    fn uploads_that_earlier_leaders_began_are_removed_and_those_of_later_ones_are_not() {
        let dir = tempfile::tempdir().unwrap();
        for other in ["a rescue.4.t6.upload", "a rescue.4.t10.upload", "a rescue.4.t.upload"] {
            fs::write(dir.path().join(other), "x").unwrap();
        }
        assert!(run(dir.path(), 1, b"x").0);
        let expected = ["a rescue.3.t7.upload", "a rescue.4.t.upload", "a rescue.4.t10.upload"];
        assert_eq!(names(dir.path()), expected);
    }
}

//! Ranges of files on another host. Who reads on where he stopped finds the next bytes on their way already:
//! otherwise host, session and reader would wait for each other in turns.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use conclave_binlog::{Files, LogFile, Need};
use conclave_core::{
    model::Micros,
    ports::{Place, PortError},
};
use russh::ChannelMsg;
use tokio::{sync::Mutex, time::timeout};

use super::script::{Script, script};
use super::{Shared, files::seconds, session::Held, target};

/// Answers each line of its input. If a file has become shorter, fewer bytes come, and nobody says so.
const READER: Script = script!("read_ranges.sh");

/// Bytes that are asked for before they are wanted.
const AHEAD: u64 = 4 << 20;

/// The one stretch of a file that is here or on its way.
#[derive(Debug, Default)]
struct Stretch {
    file: String,
    /// Offset of the first byte that is here.
    begin: u64,
    bytes: Vec<u8>,
    /// Offset behind the last byte that was asked for.
    asked: u64,
    /// Bytes still to come that nobody wants any more.
    vain: u64,
}

impl Stretch {
    /// What has to be asked for now, in this order, so that these bytes are here in the end.
    fn ask(&mut self, file: &str, need: Need, file_len: u64) -> Vec<Need> {
        let is_next = self.file == file && (self.begin..=self.asked).contains(&need.at);
        if is_next {
            let read = (need.at - self.begin).min(self.bytes.len() as u64);
            self.bytes.drain(..read as usize);
            // The rest of what is before it comes, and is thrown away.
            self.vain += need.at - self.begin - read;
        } else {
            self.vain += self.asked - self.begin - self.bytes.len() as u64;
            (self.file, self.asked) = (file.to_owned(), need.at);
            self.bytes.clear();
        }
        self.begin = need.at;
        let end = need.at + need.len as u64;
        let is_due = is_next && self.asked < end + AHEAD / 2;
        let ahead = if is_due { (end + AHEAD).min(file_len) } else { end };
        let mut wanted = Vec::new();
        for to in [end, ahead] {
            if to > self.asked {
                wanted.push(Need { at: self.asked, len: (to - self.asked) as usize });
                self.asked = to;
            }
        }
        wanted
    }

    /// Bytes that have come.
    fn take(&mut self, data: &[u8]) {
        let vain = self.vain.min(data.len() as u64);
        self.vain -= vain;
        self.bytes.extend_from_slice(&data[vain as usize..]);
    }
}

/// A shell on a host that reads files. One question at a time.
pub(super) struct Reader<'a> {
    channel: Mutex<(Held, Stretch)>,
    /// Directory of the files.
    dir: String,
    /// How long they are.
    lens: BTreeMap<String, u64>,
    patience: Duration,
    told: &'a (dyn Fn(u64) + Send + Sync),
    /// Bytes that were wanted and have come.
    bytes: AtomicU64,
}

impl Files for Reader<'_> {
    async fn read(&self, file: &str, need: Need) -> Result<Vec<u8>, String> {
        if file.contains('\n') {
            return Err(format!("{file:?} is not a valid file name"));
        }
        let mut guard = self.channel.lock().await;
        let (channel, stretch) = &mut *guard;
        let file_len = self.lens.get(file).copied().unwrap_or_default();
        let asked = stretch.ask(file, need, file_len).into_iter();
        let asked = asked.map(|need| format!("{} {} {}/{file}\n", need.at, need.len, self.dir));
        let asked: String = asked.collect();
        if !asked.is_empty() {
            let sent = channel.data_bytes(asked.into_bytes()).await;
            sent.map_err(|error| format!("the SSH session broke: {error}"))?;
        }
        let mut errors = String::new();
        while stretch.bytes.len() < need.len {
            let message = timeout(self.patience, channel.wait()).await;
            match message.map_err(|_| {
                format!("the host sent no data for {} ms", self.patience.as_millis())
            })? {
                Some(ChannelMsg::Data { data }) => stretch.take(&data),
                Some(ChannelMsg::ExtendedData { data, .. }) => {
                    errors.push_str(&String::from_utf8_lossy(&data));
                }
                Some(ChannelMsg::Eof | ChannelMsg::Close | ChannelMsg::ExitSignal { .. })
                | None => {
                    let why = errors.trim();
                    let why = if why.is_empty() { "the SSH session broke" } else { why };
                    return Err(why.to_owned());
                }
                Some(_) => {}
            }
        }
        let len = need.len as u64;
        (self.told)(self.bytes.fetch_add(len, Ordering::Relaxed) + len);
        Ok(stretch.bytes[..need.len].to_vec())
    }
}

impl Shared {
    /// Reads files of a directory. Of those that are that long, and stay so, the next bytes are asked for before they
    /// are wanted.
    pub(super) async fn reader<'a>(
        &self,
        place: &Place,
        (dir, files): (&str, &[LogFile]),
        patience: Micros,
        told: &'a (dyn Fn(u64) + Send + Sync),
    ) -> Result<Reader<'a>, PortError> {
        let channel = self.start(target(place)?, &READER.to_string(), patience).await?;
        let channel = Mutex::new((Held::from(channel), Stretch::default()));
        let lens = files.iter().map(|file| (file.name.clone(), file.len)).collect();
        let (patience, bytes) = (seconds(patience), AtomicU64::new(0));
        Ok(Reader { channel, dir: dir.into(), lens, patience, told, bytes })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn byte(file: u8, at: u64) -> u8 {
        (at.wrapping_mul(31) >> 8) as u8 ^ at as u8 ^ file
    }

    /// Asks for ranges one after the other; what comes, comes in pieces of `piece` bytes, and no sooner than it is
    /// needed. Returns how many bytes travelled.
    fn play(needs: &[(u8, u64, usize)], lens: [u64; 2], piece: usize) -> u64 {
        let mut stretch = Stretch::default();
        let (mut on_its_way, mut travelled) = (std::collections::VecDeque::new(), 0);
        for &(file, at, len) in needs {
            let need = Need { at, len };
            for Need { at, len } in stretch.ask(&file.to_string(), need, lens[file as usize]) {
                assert!(at + len as u64 <= lens[file as usize], "beyond the end");
                on_its_way.extend((at..at + len as u64).map(|at| byte(file, at)));
                travelled += len as u64;
            }
            while stretch.bytes.len() < len {
                let next: Vec<u8> = on_its_way.drain(..piece.min(on_its_way.len())).collect();
                assert!(!next.is_empty(), "it waits for what was not asked for");
                stretch.take(&next);
            }
            let expected: Vec<u8> = (at..at + len as u64).map(|at| byte(file, at)).collect();
            assert_eq!(stretch.bytes[..len], expected);
        }
        travelled
    }

    proptest! {
        #[test]
        fn any_ranges_are_answered_with_their_own_bytes(
            needs in prop::collection::vec((0..2_u8, 0..3000_u64, 1..900_usize), 1..30),
            piece in 1..700_usize,
        ) {
            play(&needs, [3900, 3900], piece);
        }
    }

    #[test]
    fn what_follows_is_on_its_way_before_it_is_asked_for_and_nothing_travels_twice() {
        let mut stretch = Stretch::default();
        let need = |at, len| Need { at, len };
        assert_eq!(stretch.ask("a", need(0, 500), 5000), [need(0, 500)]);
        stretch.take(&[1; 500]);
        // From within what is here, as the last event in it was not whole.
        assert_eq!(stretch.ask("a", need(400, 500), 5000), [need(500, 400), need(900, 4100)]);
        assert_eq!(stretch.ask("a", need(900, 500), 5000), []);
        let all: Vec<_> = (0..39).map(|part| (0, part * 100, 100)).collect();
        assert_eq!(play(&all, [3900, 0], 64), 3900);
    }
}

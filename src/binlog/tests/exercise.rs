//! Everything that is done with files of any content. The fuzzer in `tests/fuzz` does the same.

use std::{
    collections::BTreeMap,
    future::Future,
    sync::Mutex,
    task::{Context, Poll, Waker},
};

use crate::*;

/// Files in memory, and how much of them was read.
#[derive(Default)]
pub struct Memory {
    files: BTreeMap<String, Vec<u8>>,
    read: Mutex<u64>,
}

impl Memory {
    pub fn with(files: Vec<(String, Vec<u8>)>) -> (Self, Chain) {
        let length = |(name, bytes): &(String, Vec<u8>)| LogFile {
            name: name.clone(),
            len: bytes.len() as u64,
        };
        let chain = Chain { files: files.iter().map(length).collect() };
        (Self { files: files.into_iter().collect(), read: Mutex::new(0) }, chain)
    }

    pub fn bytes_read(&self) -> u64 {
        *self.read.lock().unwrap()
    }

    pub fn slice(&self, chain: &Chain, span: &Span) -> &[u8] {
        let file = &self.files[&chain.files[span.file].name];
        &file[span.begin as usize..span.end as usize]
    }
}

impl Files for Memory {
    async fn read(&self, file: &str, need: Need) -> Result<Vec<u8>, String> {
        let bytes = self.files.get(file).ok_or("no such file")?;
        let from = (need.at as usize).min(bytes.len());
        let to = (from + need.len).min(bytes.len());
        *self.read.lock().unwrap() += (to - from) as u64;
        Ok(bytes[from..to].to_vec())
    }
}

/// A sink that keeps nothing.
struct Discard;

impl Sink for Discard {
    async fn write(&mut self, _: &[u8]) -> Result<(), String> {
        Ok(())
    }
}

/// Runs what never waits.
pub fn now<T>(future: impl Future<Output = T>) -> T {
    let mut future = std::pin::pin!(future);
    match future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => panic!("files in memory never wait"),
    }
}

/// All of it with one file, and with two that follow each other. What makes no sense is an error or an end.
pub fn all_of(bytes: &[u8]) {
    let name = |number: u8| format!("binlog.00000{number}");
    for files in [
        vec![(name(1), bytes.to_vec())],
        vec![(name(1), bytes.to_vec()), (name(2), bytes.to_vec())],
    ] {
        let (files, chain) = Memory::with(files);
        let (none, some) = ("".parse().unwrap(), "0-1-3,7-1-1".parse().unwrap());
        for wanted in
            [Wanted::All, Wanted::Beyond(&none), Wanted::Beyond(&some), Wanted::Only(&some)]
        {
            let Ok(found) = now(select(&files, &chain, wanted)) else { continue };
            let len = chain.files[0].len;
            assert!(found.spans.iter().all(|span| span.begin < span.end && span.end <= len));
            for share in shares(&found).iter().chain(&relay_shares(&found, &chain)) {
                let _ = now(share.copy(&files, &chain, &mut Discard));
            }
        }
        for position in [4, 158, 702, 1_000_000] {
            let _ = now(from_position(&files, &chain, &name(1), position));
            let point = SourcePoint { file: name(1), position };
            let Ok(relay::Found::At(place)) = now(relay::find(&files, &chain, &point)) else {
                continue;
            };
            let further = SourcePoint { file: name(2), position };
            let _ = now(relay::find_behind(&files, &chain, (&place, &point), &further));
            let _ = now(relay::is_between(&files, &chain, &place));
            let _ = now(relay::between(&files, &chain, &place, None));
        }
    }
}

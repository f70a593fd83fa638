//! A disk that forgets what was not made durable when its power fails.
//!
//! ```text
//!   Disk::new ---> a directory ---> what is to be tried
//!      |           a write waits until its file is synced, a name until its directory is
//!      v
//!   Disk::cut ---> another disk, with all that was durable, and of what waited what chance left there
//! ```
//! A host's disk goes with its power, and what is left of it is there once the host has booted again
//! ([`Disk::of_host`], [`Disk::boot`]).
//!
//! Of the writes that wait each page may have arrived or not, in any order; of the changes of a directory
//! the first ones, since a journal keeps their order. Inodes stay the same, as on the disk of a host that
//! boots again.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use fuser::{
    BackgroundSession, BsdFileFlags, Config, Errno, FileAttr, FileHandle, FileType, Filesystem,
    FopenFlags, Generation, INodeNo, LockOwner, MountOption, OpenFlags, RenameFlags, ReplyAttr,
    ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs,
    ReplyWrite, Request, TimeOrNow, WriteFlags, spawn_mount,
};
use nix::mount::{MntFlags, umount2};

use crate::{
    Host,
    error::{Context, Result},
    sweep::Chance,
};

/// What reaches a disk as a whole.
const PAGE: usize = 4096;

/// Nobody but us changes anything.
const VALID: Duration = Duration::from_secs(3600);

const ROOT: u64 = 1;

type Names = BTreeMap<String, u64>;

/// Something done to a file that is not durable yet.
#[derive(Clone)]
enum Change {
    Length(usize),
    Write { at: usize, bytes: Vec<u8> },
}

#[derive(Clone)]
enum Node {
    File {
        now: Vec<u8>,
        durable: Vec<u8>,
        waiting: Vec<Change>,
    },
    /// `waiting`: the directory after each change.
    Directory {
        now: Names,
        durable: Names,
        waiting: Vec<Names>,
    },
}

#[derive(Clone)]
struct State {
    nodes: BTreeMap<u64, Node>,
    next: u64,
    /// A sync is refused, and what waited for it is not durable, as on a broken disk.
    is_broken: bool,
}

/// A mounted disk. Dropping it takes it away, unless it is a host's: that one ends with the host's power.
pub struct Disk {
    at: PathBuf,
    state: Arc<Mutex<State>>,
    session: Option<BackgroundSession>,
}

impl Disk {
    /// An empty one, at a directory that is made.
    ///
    /// # Errors
    /// It cannot be mounted: that takes root and `/dev/fuse`.
    pub fn new(at: &Path) -> Result<Self> {
        let root = Node::directory();
        Self::mount(at, State::new(root))
    }

    /// An empty one that only this host has, where it sees `at`.
    ///
    /// # Errors
    /// As [`Disk::new`], or the host is off.
    pub fn of_host(host: &Host, at: &Path) -> Result<Self> {
        let root = Node::directory();
        let state = State::new(root);
        Self::mount_in(host, at, state)
    }

    fn mount(at: &Path, state: State) -> Result<Self> {
        let state = Arc::new(Mutex::new(state));
        let session = serve(at, state.clone());
        let session = session.context(|| format!("mount a lossy disk at {}", at.display()))?;
        Ok(Self { at: at.to_owned(), state, session: Some(session) })
    }

    fn mount_in(host: &Host, at: &Path, state: State) -> Result<Self> {
        let state = Arc::new(Mutex::new(state));
        let served = host.namespaces()?.within(|| serve(at, state.clone()));
        let session = served.and_then(|served| served);
        let session = session.context(|| format!("mount a lossy disk in {}", host.place()))?;
        // To end it here would be to look for it among this machine's own mounts.
        std::mem::forget(session);
        Ok(Self { at: at.to_owned(), state, session: None })
    }

    /// Where it is mounted.
    pub fn path(&self) -> &Path {
        &self.at
    }

    /// What is left if the power fails now, on a disk of its own; `seed` chooses what else had arrived.
    ///
    /// # Errors
    /// As [`Disk::new`].
    pub fn cut(&self, at: &Path, seed: u64) -> Result<Self> {
        Self::mount(at, self.left(seed))
    }

    /// The disk of a host that had no power and has booted again: with what is left of it, as by
    /// [`Disk::cut`].
    ///
    /// # Errors
    /// As [`Disk::of_host`].
    pub fn boot(&self, host: &Host, seed: u64) -> Result<Self> {
        Self::mount_in(host, &self.at, self.left(seed))
    }

    fn left(&self, seed: u64) -> State {
        let mut state = lock(&self.state).clone();
        let mut chance = Chance(seed);
        state.nodes.values_mut().for_each(|node| node.lose(&mut chance));
        state
    }

    /// From now on each sync fails and makes nothing durable, or works again. Writes are taken either way.
    pub fn set_broken(&self, is_broken: bool) {
        lock(&self.state).is_broken = is_broken;
    }

    /// How many changes are not durable yet.
    pub fn waiting(&self) -> usize {
        let state = lock(&self.state);
        let waiting = state.nodes.values().map(|node| match node {
            Node::File { waiting, .. } => waiting.len(),
            Node::Directory { waiting, .. } => waiting.len(),
        });
        waiting.sum()
    }
}

/// Whoever has just closed a file may not be through with it: the disk goes from its place at once, and for good
/// with the last of them. Otherwise it would stay, as it is busy.
impl Drop for Disk {
    fn drop(&mut self) {
        if self.session.is_some() {
            // One that is gone already needs nothing.
            let _ = umount2(&self.at, MntFlags::MNT_DETACH);
        }
    }
}

fn serve(at: &Path, state: Arc<Mutex<State>>) -> io::Result<BackgroundSession> {
    std::fs::create_dir_all(at)?;
    let mut config = Config::default();
    config.mount_options = vec![MountOption::FSName("conclave-lossy".into())];
    spawn_mount(Served(state), at, &config)
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("no panic while held")
}

impl Change {
    fn apply(&self, content: &mut Vec<u8>) {
        match self {
            Change::Length(length) => content.resize(*length, 0),
            Change::Write { at, bytes } => {
                let end = at + bytes.len();
                if content.len() < end {
                    content.resize(end, 0);
                }
                content[*at..end].copy_from_slice(bytes);
            }
        }
    }

    /// The pages that it touches, each a change of its own.
    fn pages(self) -> Vec<Change> {
        let Change::Write { mut at, bytes } = self else { return vec![self] };
        let (mut rest, mut out) = (&bytes[..], Vec::new());
        while !rest.is_empty() {
            let (page, after) = rest.split_at((PAGE - at % PAGE).min(rest.len()));
            out.push(Change::Write { at, bytes: page.to_vec() });
            (at, rest) = (at + page.len(), after);
        }
        out
    }
}

impl Node {
    fn file() -> Self {
        Node::File { now: Vec::new(), durable: Vec::new(), waiting: Vec::new() }
    }

    fn directory() -> Self {
        Node::Directory { now: Names::new(), durable: Names::new(), waiting: Vec::new() }
    }

    fn change(&mut self, change: Change) {
        if let Node::File { now, waiting, .. } = self {
            change.apply(now);
            waiting.push(change);
        }
    }

    fn rename(&mut self, change: impl FnOnce(&mut Names)) {
        if let Node::Directory { now, waiting, .. } = self {
            change(now);
            waiting.push(now.clone());
        }
    }

    /// All that was done to it is durable from now on.
    fn sync(&mut self) {
        match self {
            Node::File { durable, waiting, .. } => {
                waiting.drain(..).for_each(|change| change.apply(durable));
            }
            Node::Directory { now, durable, waiting } => {
                durable.clone_from(now);
                waiting.clear();
            }
        }
    }

    /// The power fails.
    fn lose(&mut self, chance: &mut Chance) {
        match self {
            Node::File { now, durable, waiting } => {
                let pages = waiting.drain(..).flat_map(Change::pages);
                pages.filter(|_| chance.is_heads()).for_each(|page| page.apply(durable));
                now.clone_from(durable);
            }
            Node::Directory { now, durable, waiting } => {
                let arrived = chance.below(waiting.len() + 1);
                if let Some(last) = arrived.checked_sub(1) {
                    *durable = waiting.swap_remove(last);
                }
                waiting.clear();
                now.clone_from(durable);
            }
        }
    }

    fn attributes(&self, inode: u64) -> FileAttr {
        let (kind, size) = match self {
            Node::File { now, .. } => (FileType::RegularFile, now.len() as u64),
            Node::Directory { .. } => (FileType::Directory, PAGE as u64),
        };
        FileAttr {
            ino: INodeNo(inode),
            size,
            blocks: size.div_ceil(512),
            atime: UNIX_EPOCH,
            mtime: UNIX_EPOCH,
            ctime: UNIX_EPOCH,
            crtime: UNIX_EPOCH,
            kind,
            perm: 0o700,
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            flags: 0,
            blksize: PAGE as u32,
        }
    }
}

impl State {
    fn new(root: Node) -> Self {
        Self { nodes: BTreeMap::from([(ROOT, root)]), next: ROOT + 1, is_broken: false }
    }

    fn child(&self, parent: INodeNo, name: &OsStr) -> Option<u64> {
        match self.nodes.get(&parent.0)? {
            Node::Directory { now, .. } => now.get(name.to_str()?).copied(),
            Node::File { .. } => None,
        }
    }

    fn add(&mut self, parent: INodeNo, name: &OsStr, node: Node) -> FileAttr {
        let inode = self.next;
        self.next += 1;
        let attributes = node.attributes(inode);
        self.nodes.insert(inode, node);
        self.rename(parent, |names| {
            names.insert(text(name), inode);
        });
        attributes
    }

    fn rename(&mut self, directory: INodeNo, change: impl FnOnce(&mut Names)) {
        if let Some(node) = self.nodes.get_mut(&directory.0) {
            node.rename(change);
        }
    }
}

fn text(name: &OsStr) -> String {
    name.to_string_lossy().into_owned()
}

/// What the kernel asks.
struct Served(Arc<Mutex<State>>);

impl Filesystem for Served {
    /// The disk always reports a gigabyte as free.
    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let pages = (1 << 30) / PAGE as u64;
        reply.statfs(pages, pages, pages, pages, pages, PAGE as u32, 255, PAGE as u32);
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let state = lock(&self.0);
        let found =
            state.child(parent, name).and_then(|inode| Some((inode, state.nodes.get(&inode)?)));
        match found {
            Some((inode, node)) => reply.entry(&VALID, &node.attributes(inode), Generation(0)),
            None => reply.error(Errno::ENOENT),
        }
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match lock(&self.0).nodes.get(&inode.0) {
            Some(node) => reply.attr(&VALID, &node.attributes(inode.0)),
            None => reply.error(Errno::ENOENT),
        }
    }

    fn setattr(
        &self,
        _: &Request,
        inode: INodeNo,
        _: Option<u32>,
        _: Option<u32>,
        _: Option<u32>,
        size: Option<u64>,
        _: Option<TimeOrNow>,
        _: Option<TimeOrNow>,
        _: Option<SystemTime>,
        _: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        reply: ReplyAttr,
    ) {
        match lock(&self.0).nodes.get_mut(&inode.0) {
            Some(node) => {
                if let Some(size) = size {
                    node.change(Change::Length(size as usize));
                }
                reply.attr(&VALID, &node.attributes(inode.0));
            }
            None => reply.error(Errno::ENOENT),
        }
    }

    fn mkdir(&self, _: &Request, parent: INodeNo, name: &OsStr, _: u32, _: u32, reply: ReplyEntry) {
        let made = lock(&self.0).add(parent, name, Node::directory());
        reply.entry(&VALID, &made, Generation(0));
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        _: u32,
        _: u32,
        _: i32,
        reply: ReplyCreate,
    ) {
        let made = lock(&self.0).add(parent, name, Node::file());
        reply.created(&VALID, &made, Generation(0), FileHandle(0), FopenFlags::empty());
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        reply.opened(FileHandle(0), FopenFlags::empty());
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        reply.opened(FileHandle(0), FopenFlags::empty());
    }

    fn read(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        match lock(&self.0).nodes.get(&inode.0) {
            Some(Node::File { now, .. }) => {
                let from = now.len().min(offset as usize);
                reply.data(&now[from..now.len().min(from + size as usize)]);
            }
            Some(Node::Directory { .. }) | None => reply.error(Errno::EISDIR),
        }
    }

    fn write(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match lock(&self.0).nodes.get_mut(&inode.0) {
            Some(node) => {
                node.change(Change::Write { at: offset as usize, bytes: data.to_vec() });
                reply.written(data.len() as u32);
            }
            None => reply.error(Errno::ENOENT),
        }
    }

    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        reply.ok();
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        reply.ok();
    }

    fn fsync(&self, _: &Request, inode: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        let mut state = lock(&self.0);
        if state.is_broken {
            return reply.error(Errno::EIO);
        }
        match state.nodes.get_mut(&inode.0) {
            Some(node) => {
                node.sync();
                reply.ok();
            }
            None => reply.error(Errno::ENOENT),
        }
    }

    fn fsyncdir(
        &self,
        request: &Request,
        inode: INodeNo,
        at: FileHandle,
        data: bool,
        reply: ReplyEmpty,
    ) {
        self.fsync(request, inode, at, data, reply);
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        // Its content stays: somebody may have it open, and the name may come back.
        lock(&self.0).rename(parent, |names| {
            names.remove(&text(name));
        });
        reply.ok();
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.unlink(request, parent, name, reply);
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        to: INodeNo,
        new: &OsStr,
        _: RenameFlags,
        reply: ReplyEmpty,
    ) {
        let mut state = lock(&self.0);
        let Some(inode) = state.child(parent, name) else { return reply.error(Errno::ENOENT) };
        if parent != to {
            return reply.error(Errno::EXDEV);
        }
        state.rename(parent, |names| {
            names.remove(&text(name));
            names.insert(text(new), inode);
        });
        reply.ok();
    }

    fn readdir(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let state = lock(&self.0);
        if let Some(Node::Directory { now, .. }) = state.nodes.get(&inode.0) {
            for (at, (name, child)) in now.iter().enumerate().skip(offset as usize) {
                let kind = match state.nodes.get(child) {
                    Some(Node::Directory { .. }) => FileType::Directory,
                    Some(Node::File { .. }) | None => FileType::RegularFile,
                };
                if reply.add(INodeNo(*child), at as u64 + 1, kind, name) {
                    break;
                }
            }
        }
        reply.ok();
    }
}

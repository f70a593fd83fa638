//! A stand-in for the kernel's watchdog: a file on a host that is opened, told how long to wait, and fed like
//! `/dev/watchdog`, and that cuts the host's power when nobody has fed it in time.
//! **Source:** Linux, Documentation/watchdog/watchdog-api.rst and drivers/watchdog/watchdog_dev.c.

use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
    thread,
    time::{Duration, Instant, UNIX_EPOCH},
};

use fuser::{
    Config, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    IoctlFlags, LockOwner, MountOption, OpenFlags, ReplyAttr, ReplyEmpty, ReplyEntry, ReplyIoctl,
    ReplyOpen, ReplyWrite, Request, WriteFlags, spawn_mount,
};

use crate::{
    error::{Context, Result},
    host::Host,
};

const ROOT: u64 = 1;
const DEVICE: u64 = 2;
const NAME: &str = "watchdog";
/// `WDIOC_SETTIMEOUT`.
const SET_TIMEOUT: u32 = 0xc004_5706;
/// WDIOC_GETSUPPORT, and the options of its answer: WDIOF_SETTIMEOUT and WDIOF_MAGICCLOSE.
const GET_SUPPORT: u32 = 0x8028_5700;
const OPTIONS: u32 = 0x0180;
/// Until it is told, in seconds.
const USUAL: u64 = 60;

struct State {
    wait: Duration,
    /// Last sign of life; `None`: not armed.
    fed: Option<Instant>,
    is_open: bool,
    /// Its host stands still as a whole, and it stands still with it.
    is_paused: bool,
    /// What was written last takes it out of service when it is closed.
    is_disarming: bool,
    resets: u32,
}

/// The watchdog of one host, until it is dropped or the host has lost its power.
pub struct Watchdog {
    path: PathBuf,
    state: Arc<Mutex<State>>,
}

impl Host {
    /// Gives the host a watchdog, which is there until its next power cut.
    ///
    /// # Errors
    /// The host is off, or there is no `/dev/fuse`.
    pub fn watchdog(&self) -> Result<Watchdog> {
        let wait = Duration::from_secs(USUAL);
        let new = State {
            wait,
            fed: None,
            is_open: false,
            is_paused: false,
            is_disarming: false,
            resets: 0,
        };
        let state = Arc::new(Mutex::new(new));
        let at = PathBuf::from("/srv/device");
        let mount = || {
            fs::create_dir_all(&at)?;
            let mut config = Config::default();
            config.mount_options = vec![MountOption::FSName("conclave-watchdog".into())];
            spawn_mount(Device(state.clone()), &at, &config)
        };
        let mounted = self.namespaces()?.within(mount).and_then(|mounted| mounted);
        let session = mounted.context(|| format!("give {} a watchdog", self.place()))?;
        // Mounted in the host's namespace, it can be taken away there only: it goes with that.
        std::mem::forget(session);
        let (host, watched) = (self.clone(), Arc::downgrade(&state));
        thread::spawn(move || {
            while let Some(state) = watched.upgrade() {
                let is_late = {
                    let mut state = lock(&state);
                    let is_late =
                        !state.is_paused && state.fed.is_some_and(|fed| fed.elapsed() > state.wait);
                    if is_late {
                        (state.fed, state.resets) = (None, state.resets + 1);
                    }
                    is_late
                };
                if is_late {
                    host.power_off().expect("the watchdog resets its host");
                }
                drop(state);
                thread::sleep(Duration::from_millis(20));
            }
        });
        Ok(Watchdog { path: at.join(NAME), state })
    }
}

impl Watchdog {
    /// The device, as the host sees it.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// It resets the host if it is not fed.
    pub fn is_armed(&self) -> bool {
        lock(&self.state).fed.is_some()
    }

    /// It stands still, as one inside a virtual machine does with that, or goes on: then it waits anew.
    pub fn pause(&self, is_paused: bool) {
        let mut state = lock(&self.state);
        state.is_paused = is_paused;
        state.fed = state.fed.map(|_| Instant::now());
    }

    /// How often it has reset the host.
    pub fn resets(&self) -> u32 {
        lock(&self.state).resets
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("no panic while held")
}

/// What the kernel asks.
struct Device(Arc<Mutex<State>>);

fn attributes(inode: u64) -> FileAttr {
    let kind = if inode == ROOT { FileType::Directory } else { FileType::RegularFile };
    FileAttr {
        ino: INodeNo(inode),
        size: 0,
        blocks: 0,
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
        blksize: 4096,
    }
}

impl Filesystem for Device {
    fn lookup(&self, _: &Request, _: INodeNo, name: &OsStr, reply: ReplyEntry) {
        match name == NAME {
            true => reply.entry(&Duration::ZERO, &attributes(DEVICE), Generation(0)),
            false => reply.error(Errno::ENOENT),
        }
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        reply.attr(&Duration::ZERO, &attributes(inode.0));
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let mut state = lock(&self.0);
        if std::mem::replace(&mut state.is_open, true) {
            return reply.error(Errno::EBUSY);
        }
        state.fed.get_or_insert_with(Instant::now);
        reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
    }

    fn ioctl(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        _: IoctlFlags,
        cmd: u32,
        in_data: &[u8],
        _: u32,
        reply: ReplyIoctl,
    ) {
        let seconds = <[u8; 4]>::try_from(in_data).map(i32::from_ne_bytes);
        match (cmd, seconds) {
            (SET_TIMEOUT, Ok(seconds @ 1..)) => {
                lock(&self.0).wait = Duration::from_secs(seconds.unsigned_abs().into());
                reply.ioctl(0, in_data);
            }
            (GET_SUPPORT, _) => reply.ioctl(0, &[&OPTIONS.to_ne_bytes()[..], &[0; 36]].concat()),
            _ => reply.error(Errno::EINVAL),
        }
    }

    fn write(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        _: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let mut state = lock(&self.0);
        (state.fed, state.is_disarming) = (Some(Instant::now()), data.contains(&b'V'));
        reply.written(data.len() as u32);
    }

    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        reply.ok();
    }

    /// As in the kernel: without the word before it, that is one more sign of life, and it goes on.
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
        let mut state = lock(&self.0);
        state.is_open = false;
        state.fed = state.fed.filter(|_| !state.is_disarming).map(|_| Instant::now());
        reply.ok();
    }
}

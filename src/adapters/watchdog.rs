//! The kernel's watchdog: once armed it resets the host unless it is fed in time.
//! **Source:** Linux, Documentation/watchdog/watchdog-api.rst.

use std::{
    fs::{File, OpenOptions},
    io::{self, Write},
    os::fd::AsRawFd,
    path::Path,
};

// WDIOC_SETTIMEOUT: takes seconds, and answers with those that the driver made of them.
nix::ioctl_readwrite!(set_timeout, b'W', 6, nix::libc::c_int);

/// `struct watchdog_info`.
#[repr(C)]
#[derive(Default)]
struct Info {
    options: u32,
    firmware_version: u32,
    identity: [u8; 32],
}

/// WDIOF_MAGICCLOSE. Without it the kernel stops the timer when a killed guard's descriptor closes.
const HAS_MAGIC_CLOSE: u32 = 0x0100;

/// The options of the driver, by WDIOC_GETSUPPORT.
fn options(device: &File) -> nix::Result<u32> {
    nix::ioctl_read!(get_support, b'W', 0, Info);
    let mut info = Info::default();
    // SAFETY: the descriptor is open, and the request writes this one structure.
    unsafe { get_support(device.as_raw_fd(), &mut info) }.map(|_| info.options)
}

/// Closed with this written last, it is disarmed ("magic close"), unless the kernel forbids that.
const DISARM: &[u8] = b"V";
const FEED: &[u8] = b"\0";

/// An armed watchdog. A process that ends without [`Watchdog::disarm`] has its host reset.
#[derive(Debug)]
pub struct Watchdog {
    device: File,
}

impl Watchdog {
    /// Opens the device, which arms it, and has it wait for so many seconds at most.
    ///
    /// # Errors
    /// One sentence; it is not armed then.
    pub fn arm(path: &Path, seconds: u32) -> Result<Self, String> {
        let label = path.display();
        let opened = OpenOptions::new().write(true).open(path);
        let device = opened.map_err(|error| match error.raw_os_error() {
            Some(nix::libc::EBUSY) => format!("{label} is used by another program"),
            Some(nix::libc::ENOENT) => {
                format!(
                    "there is no {label}: this host has no watchdog (modprobe softdog makes one)"
                )
            }
            _ => format!("{label} cannot be opened: {error}"),
        })?;
        let armed = Self { device };
        let mut found = i32::try_from(seconds).unwrap_or(i32::MAX);
        // SAFETY: the descriptor is open, and the request reads and writes this one number.
        let set = unsafe { set_timeout(armed.device.as_raw_fd(), &mut found) };
        let outlasts_guard =
            options(&armed.device).is_ok_and(|options| options & HAS_MAGIC_CLOSE != 0);
        let why = match set {
            Ok(_) if !outlasts_guard => format!(
                "{label} lacks the magic close feature, so it would stop when the guard is killed: use another \
                 driver, such as softdog"
            ),
            Ok(_) if found > 0 && found.unsigned_abs() <= seconds => return Ok(armed),
            Ok(_) => {
                format!("{label} has a minimum timeout of {found} s: use --lease {}", found * 5)
            }
            Err(error) => {
                format!("{label} is not a watchdog device with an adjustable timeout: {error}")
            }
        };
        match armed.disarm() {
            Ok(()) => Err(why),
            Err(error) => Err(format!("{why}; it is still armed: {error}")),
        }
    }

    /// All is well.
    ///
    /// # Errors
    /// The device's own.
    pub fn feed(&self) -> io::Result<()> {
        (&self.device).write_all(FEED)
    }

    /// It resets nothing any more.
    ///
    /// # Errors
    /// The device's own; it is still armed then.
    pub fn disarm(self) -> io::Result<()> {
        (&self.device).write_all(DISARM)
    }
}

//! Name lookups in the static binary.
//!
//! A static glibc loads the host's NSS modules, such as `sss` or `myhostname`, and crashes in a module
//! of another glibc release. The services `files` and `dns` are built in since glibc 2.34.

/// Makes a static glibc ignore `/etc/nsswitch.conf`. Call it before any thread starts.
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
pub(super) fn use_built_in_services() {
    use std::ffi::{c_char, c_int};

    unsafe extern "C" {
        /// Declared in glibc's `<nss.h>`.
        fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
    }
    for (database, services) in
        [(c"hosts", c"files dns"), (c"passwd", c"files"), (c"group", c"files")]
    {
        // SAFETY: both strings are static and end in NUL, and no other thread looks a name up yet.
        unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
    }
}

/// Every other build follows the host's configuration.
#[cfg(not(all(target_env = "gnu", target_feature = "crt-static")))]
pub(super) fn use_built_in_services() {}

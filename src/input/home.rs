//! The user that runs this process, and `~` in paths.

use std::path::{Path, PathBuf};

use nix::unistd::{User, geteuid};

fn account() -> Option<User> {
    User::from_uid(geteuid()).ok().flatten()
}

/// The login name of this process's user, or its number if it has no name.
pub fn user_name() -> String {
    account().map_or_else(|| geteuid().to_string(), |user| user.name)
}

/// `$HOME`, or else the home directory of this process's user.
pub fn home() -> Option<PathBuf> {
    let set = std::env::var_os("HOME").filter(|home| !home.is_empty());
    set.map(PathBuf::from).or_else(|| Some(account()?.dir))
}

/// Replaces `~` or `~user` at the start of a path, as a shell does. Any other path is unchanged.
pub fn expand_home(path: &Path) -> PathBuf {
    let mut parts = path.components();
    let first = parts.next().and_then(|first| first.as_os_str().to_str()?.strip_prefix('~'));
    let home = match first {
        Some("") => home(),
        Some(user) => User::from_name(user).ok().flatten().map(|user| user.dir),
        None => None,
    };
    home.map_or_else(|| path.to_owned(), |home| home.components().chain(parts).collect())
}

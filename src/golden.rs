//! Does the output still read as agreed? Compares with files in `tests/golden`; `REWRITE=1`
//! writes them, and the difference is reviewed like code.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// The golden file of that name.
pub fn path(name: &str) -> PathBuf {
    let mut folders =
        Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().map(|it| it.join("tests/golden"));
    folders.find(|it| it.is_dir()).expect("the repository has tests/golden").join(name)
}

/// A temporary folder with the contents of a golden archive.
pub fn unpack(name: &str) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xf"]).arg(path(name)).current_dir(&dir);
    assert!(tar.status().unwrap().success(), "unpack {name}");
    dir
}

/// Compares `found` with the file of that name, whole.
pub fn check(name: &str, found: &str) {
    let file = path(name);
    if std::env::var_os("REWRITE").is_some() {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, found).unwrap();
        return;
    }
    let wanted = fs::read_to_string(&file).unwrap_or_else(|error| {
        panic!("read golden file {name}: {error}; REWRITE=1 writes it. Found:\n{found}")
    });
    assert!(
        wanted == found,
        "{name} differs; REWRITE=1 rewrites it.\n--- wanted\n{wanted}\n--- found\n{found}"
    );
}

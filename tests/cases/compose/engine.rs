//! A private container engine, and Docker's own `docker-compose` before it.

use std::{
    fs,
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use conclave_lab::Install;
use tempfile::TempDir;

use crate::cases::stand;

const CHECKOUT: &str = env!("CARGO_MANIFEST_DIR");

pub struct Engine {
    service: Option<Child>,
    compose: PathBuf,
    home: TempDir,
}

/// The standard output of a command that must succeed.
pub fn succeeds(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let [said, errors] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(output.status.success(), "{command:?}: {}\n{said}{errors}", output.status);
    said
}

impl Engine {
    /// Builds the trial's images. The program under test takes the place of the stage that compiles it.
    pub fn with_images() -> Self {
        let install = Install::ensure().unwrap();
        fs::create_dir_all("/var/tmp/conclave-lab").unwrap();
        let home = tempfile::tempdir_in("/var/tmp/conclave-lab").unwrap();
        let mut it = Self { service: None, compose: install.docker_compose().unwrap(), home };
        succeeds(it.script("prepare").arg(install.cache()));

        let built = it.file("built");
        fs::create_dir(&built).unwrap();
        succeeds(Command::new("strip").arg("-o").arg(built.join("conclave")).arg(crate::program()));
        let build = "build --layers --target trial --tag docker.io/library/conclave-trial --file deploy/Containerfile .";
        let stage = format!("--build-context=build={}", built.display());
        succeeds(it.script("podman").args(build.split(' ')).arg(stage).current_dir(CHECKOUT));
        it.serve("serve");
        succeeds(&mut it.compose("build passwords"));
        it.serve("isolate");
        it
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn script(&self, job: &str) -> Command {
        let mut command = Command::new(format!("{CHECKOUT}/tests/cases/compose/engine.sh"));
        command.arg(self.home.path()).arg(job).stdin(Stdio::null());
        command
    }

    fn serve(&mut self, job: &str) {
        self.stop();
        self.service = Some(self.script(job).spawn().unwrap());
        stand::wait("the engine", || UnixStream::connect(self.file("socket")).is_ok());
    }

    fn stop(&mut self) {
        if let Some(mut service) = self.service.take() {
            service.kill().unwrap();
            service.wait().unwrap();
            fs::remove_file(self.file("socket")).ok();
        }
    }

    /// `docker compose WORDS` in `deploy/compose`.
    pub fn compose(&self, words: &str) -> Command {
        let mut command = Command::new(&self.compose);
        command
            .args(words.split(' '))
            .current_dir(Path::new(CHECKOUT).join("deploy/compose"))
            .env("DOCKER_HOST", format!("unix://{}", self.file("socket").display()))
            .env("DOCKER_CONFIG", self.file("docker"))
            .env("DOCKER_BUILDKIT", "0")
            .stdin(Stdio::null());
        command
    }

    /// A program on the machine that the containers take for their host.
    pub fn on_host(&self, words: &str) -> Command {
        let mut command = Command::new("nsenter");
        let service = self.service.as_ref().unwrap().id();
        command.arg(format!("--net=/proc/{service}/ns/net")).args(words.split(' '));
        command
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        if std::thread::panicking() && self.service.is_some() {
            self.compose("logs --tail 40").status().ok();
            self.compose("exec -T m1 conclave status --verbose").status().ok();
        }
        self.stop();
    }
}

//! A manager logs in to the lab's sshd in the ways that users of OpenSSH expect.
//!
//! The logins run on a manager's host, so this program starts itself there with a home directory of the test's.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::Arc,
    time::Duration,
};

use conclave::{
    adapters::{
        secrets::Secrets,
        ssh::{SshPort, SshPortOptions, Trial},
    },
    clock::SystemClock,
};
use conclave_core::{
    model::{Epoch, Term, Token},
    ports::{Place, Remote, RemoteCommand, Trouble},
};
use conclave_lab::{Lab, LabSpec};

use super::local::{cluster_toml, wait};

/// The name by which [`super::adapters`] starts [`play`].
pub const NAME: &str = "ssh_settings";

/// Names the lab's directory of SSH files inside the manager's host.
const KEYS: &str = "CONCLAVE_TEST_KEYS";

/// A name that quoting, `echo` and `printf` get wrong.
const ODD_DIR: &str = "/run/o'dd \\c\\n $HOME `id` %s ! * \"库\"";

/// Adds a user with sudo, one without, and an sshd at port 2222. The mounts exist only on this host of the lab.
const SET_UP: &str = r#"mkdir /run/sudoers.d "$2"
    touch "$2/ibdata1"
    echo 'dba ALL=(root) NOPASSWD: ALL' >/run/sudoers.d/dba
    chmod 440 /run/sudoers.d/dba
    { cat /etc/passwd; echo 'dba:*:4711:4711::/:/bin/sh'; echo 'plain:*:4712:4712::/:/bin/sh'; } >/run/passwd
    chmod 644 /run/passwd
    mount --bind /run/sudoers.d /etc/sudoers.d
    mount --bind /run/passwd /etc/passwd
    sed 's/^Port 22/Port 2222/; s/sshd.pid/sshd2.pid/' "$1" >/run/sshd2_config
    /usr/sbin/sshd -f /run/sshd2_config </dev/null >/dev/null 2>&1
    for try in $(seq 200); do [ -s /run/sshd2.pid ] && break; sleep 0.05; done"#;

#[test]
fn ssh_config_agent_tilde_and_sudo_work_against_a_real_sshd() {
    let lab = Lab::up(LabSpec { servers: 1, managers: 1, ..LabSpec::default() }).unwrap();
    let db1 = lab.host("db1").unwrap();
    let config = db1.dir().join("sshd_config").display().to_string();
    let set_up = db1.run("sh", &["-ec", SET_UP, "sh", &config, ODD_DIR], b"").unwrap();
    assert!(set_up.status.success(), "{set_up:?}");
    let home = lab.root().join("home");
    fs::create_dir_all(home.join(".ssh")).unwrap();
    let args = [
        format!("{}={NAME}", super::adapters::SCENE),
        format!("HOME={}", home.display()),
        format!("SSH_AUTH_SOCK={}", home.join("agent").display()),
        format!("{KEYS}={}", lab.ssh_key().parent().unwrap().display()),
        std::env::current_exe().unwrap().display().to_string(),
    ];
    let test = ["--exact", "cases::adapters::inside", "--ignored", "--nocapture"].map(String::from);
    let output = lab.host("m1").unwrap().run("env", &[&args[..], &test].concat(), b"").unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success() && said.contains("1 passed"), "{said}");
    lab.down().unwrap();
}

struct Scene {
    home: PathBuf,
    ip: String,
    key: String,
    secrets: Arc<Secrets>,
    port: SshPort,
}

fn private(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
    fs::set_permissions(path, PermissionsExt::from_mode(0o600)).unwrap();
}

/// db1 with this `ssh` table.
fn place(ssh: &str) -> Place {
    let text = format!("{}[defaults]\nssh = {{ {ssh} }}\n", cluster_toml("app1", [1, 2]));
    let server = conclave::config::cluster::parse("app1.toml", &text).unwrap().servers.remove(0);
    Place { cluster: "app1".into(), admin_account: "conclave".into(), server }
}

impl Scene {
    fn new() -> Self {
        let [home, keys] = ["HOME", KEYS].map(|name| PathBuf::from(std::env::var(name).unwrap()));
        let ip = LabSpec::default().place("db1").unwrap().ip().to_string();
        let known = fs::read_to_string(keys.join("known_hosts")).unwrap();
        fs::write(home.join(".ssh/known_hosts"), format!("\u{FEFF}[{ip}]:2222,{known}")).unwrap();
        private(&home.join("secrets.toml"), "");
        let secrets = Arc::new(Secrets::load(Some(Path::new("~/secrets.toml"))).unwrap());
        let port = SshPort::new(secrets.clone(), &SshPortOptions::default());
        Self { key: fs::read_to_string(keys.join("client_key")).unwrap(), home, ip, secrets, port }
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        private(&self.home.join(name), text);
        self.home.join(name)
    }

    /// Replaces the secrets, as before a SIGHUP.
    fn reload(&self, text: &str) {
        self.write("secrets.toml", text);
        self.secrets.reload().unwrap();
    }

    async fn try_login(&self, ssh: &str) -> Trial {
        self.port.try_login(&place(ssh), SystemClock.after(Duration::from_secs(10))).await
    }

    /// The file of the key that let root in, or the refusal.
    async fn as_root(&self) -> Result<PathBuf, String> {
        let trial = self.try_login(&format!("host = '{}', user = 'root'", self.ip)).await;
        trial.ended.map(|()| trial.key_file.unwrap()).map_err(|error| error.why)
    }
}

/// Runs inside the manager's host.
pub async fn play() {
    let scene = Scene::new();
    key_files(&scene).await;
    ssh_config_and_sudo(&scene).await;
    agent(&scene).await;
}

async fn key_files(scene: &Scene) {
    assert!(scene.as_root().await.unwrap_err().contains("ssh-agent at "));
    let usual = scene.write(".ssh/id_ed25519", &scene.key);
    assert_eq!(scene.as_root().await, Ok(usual.clone()));
    fs::remove_file(usual).unwrap();
    let pasted = format!("\u{FEFF}{}", scene.key.replace('\n', "\u{A0}\r\n  "));
    let named = scene.write("my key", &pasted);
    scene.reload("[ssh]\nkey_file = '~/my key'\nknown_hosts = '~/.ssh/known_hosts'\n");
    assert_eq!(scene.as_root().await, Ok(named.clone()));
    // A trial uses the file as it is. A session also gets the former key, until a reload.
    let session = async |port: u16| {
        let place = place(&format!("host = '{}', user = 'root', port = {port}", scene.ip));
        scene.port.warm(&place, SystemClock.after(Duration::from_secs(10))).await
    };
    fs::remove_file(&named).unwrap();
    assert!(scene.as_root().await.unwrap_err().contains("cannot read SSH key"));
    keygen(&named);
    assert!(scene.as_root().await.unwrap_err().contains("the host refused"));
    session(22).await.unwrap();
    scene.secrets.reload().unwrap();
    assert!(session(2222).await.unwrap_err().why.contains("the host refused"));
    scene.reload("");
}

async fn ssh_config_and_sudo(scene: &Scene) {
    let key = scene.write(".ssh/shop", &scene.key);
    let lines = "Port 2222\n\tUser dba\n\tIdentityFile ~/.ssh/shop";
    // The alias is an address of this host, so that a login that ignores HostName looks up no name.
    let config = scene
        .write(".ssh/config", &format!("Host 127.0.0.9\n\tHostName {}\n\t{lines}\n", scene.ip));
    let trial = scene.try_login("host = '127.0.0.9'").await;
    trial.ended.unwrap();
    assert_eq!((trial.login, trial.key_file), (format!("dba@{}:2222", scene.ip), Some(key)));
    let fence = RemoteCommand::Fence { data_dir: ODD_DIR.into(), service: None, vips: vec![] };
    let token = Token { epoch: Epoch(1), term: Term(1), seq: 1 };
    let deadline = || SystemClock.after(Duration::from_secs(10));
    let dba = place("host = '127.0.0.9'");
    let said = scene.port.run(&dba, token, &fence, deadline()).await.unwrap();
    assert!(said.ends_with(&format!("no mysqld was running in {ODD_DIR}\nfence: gone")), "{said}");
    // Only root can read the stored token.
    assert_eq!(scene.port.seen_epoch(&dba, deadline()).await.unwrap(), Epoch(1));
    let plain = place("host = '127.0.0.9', user = 'plain'");
    let refused = scene.port.run(&plain, token, &fence, deadline()).await.unwrap_err();
    assert!(refused.trouble == Trouble::Denied && refused.why.contains("sudo"), "{refused}");
    fs::remove_file(config).unwrap();
}

fn keygen(path: &Path) {
    let mut keygen = Command::new("ssh-keygen");
    assert!(
        keygen.args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(path).status().unwrap().success()
    );
}

/// An ssh-agent that ends with this value.
struct Agent(Child);

impl Drop for Agent {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

async fn agent(scene: &Scene) {
    let socket = scene.home.join("agent");
    let mut command = Command::new("ssh-agent");
    let _agent =
        Agent(command.args(["-D", "-a"]).arg(&socket).stdout(Stdio::null()).spawn().unwrap());
    let list = || Command::new("ssh-add").arg("-l").output().unwrap().status.code();
    wait("the agent to answer", || list() == Some(1));
    assert!(scene.as_root().await.unwrap_err().contains("holds no key"));
    let add = |key: &Path| {
        assert!(Command::new("ssh-add").arg("-q").arg(key).status().unwrap().success())
    };
    let other = scene.home.join("other");
    keygen(&other);
    add(&other);
    assert!(scene.as_root().await.unwrap_err().contains("refused the keys of ssh-agent"));
    add(&scene.write("for the agent", &scene.key));
    assert_eq!(scene.as_root().await, Ok("ssh-agent".into()));
}

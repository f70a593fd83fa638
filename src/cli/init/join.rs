//! `conclave join`: installs one manager from its bundle. The run that finds all managers up also forms
//! the group and applies the definition. Each step is skipped if it is done, so the command can be repeated.

use std::{
    fs,
    io::{self, Read, stdin},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use conclave_core::model::ClusterDefinition;
use futures::future::join_all;
use nix::unistd::{Uid, User};
use tokio::time::{Instant, sleep};

use super::{
    bundle::{self, Bundle, File, Readers},
    guard::GuardBundle,
    hosts,
    proxy::ProxyBundle,
    witnesses,
};
use crate::{
    adapters::ssh::shell::quote,
    api::{client, document::Health},
    cli::{
        Done, Failure, guard, members,
        print::{self, Paint},
        reach::Reach,
        stored,
        waits::announce,
    },
    config,
    tls::{self, TlsFiles},
};

/// The configuration directory that the packaged unit reads.
const DIR: &str = "/etc/conclave";
/// The name of the packaged unit and of its user.
const SERVICE: &str = "conclave";
/// The time that the managers get to find the primary and to place the VIPs.
const ADOPTION: Duration = Duration::from_secs(20);
/// The further time in which their first checks may clear the warnings.
const SETTLING: Duration = Duration::from_secs(3);

/// Install and start one manager from a bundle of conclave init
///
/// Run it as root on each manager's host. It writes /etc/conclave, and enables and starts the systemd
/// units conclave and conclave-guard. When all managers answer, it also forms the group, applies the
/// cluster's definition and prints the status. It replaces no file, and it is safe to repeat.
///
/// It also writes witness.toml. If the cluster has a witness on this host, it enables and starts the
/// unit conclave-witness. With proxy.bundle, it installs and starts only a proxy. The bundle of a
/// restored group gives an installed proxy its new managers. If a unit does not start, the command
/// disables it, and deletes the files that it has written. With guard-SERVER.bundle, it installs and
/// starts only the guard of a database host that has no manager.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave join m1.bundle
  ssh root@m1 conclave join - <conclave-app1/m1.bundle

Without systemd, or with another --dir, start each manager yourself and then repeat conclave join once."
)]
pub struct Args {
    /// This manager's bundle; - reads standard input
    bundle: PathBuf,
    /// The directory for the configuration
    #[arg(long, default_value = DIR)]
    dir: PathBuf,
    /// The directory for the manager's Raft log
    #[arg(long, value_name = "DIR", default_value = "/var/lib/conclave/data")]
    data_dir: PathBuf,
    /// Start the witness, although the bundle's cluster has none on this host
    #[arg(long, conflicts_with = "no_start")]
    witness: bool,
    /// The directory for the witness's copies of the binlogs
    #[arg(long, value_name = "DIR", default_value = "/var/lib/conclave-witness")]
    witness_dir: PathBuf,
    /// With proxy.bundle: the proxy's address for the applications, in place of the bundle's
    #[arg(long, value_name = "IP:PORT")]
    writer: Option<std::net::SocketAddr>,
    /// Only write the files
    #[arg(long)]
    no_start: bool,
}

pub(in crate::cli) async fn run(args: Args) -> Done {
    let mut text = Vec::new();
    let read = match args.bundle.to_str() {
        Some("-") => stdin().take(bundle::MOST_BYTES).read_to_end(&mut text),
        _ => fs::File::open(&args.bundle)
            .and_then(|it| it.take(bundle::MOST_BYTES).read_to_end(&mut text)),
    };
    let dir = std::path::absolute(&args.dir).map_err(Failure::usage)?;
    let is_packaged = dir == Path::new(DIR) && Uid::effective().is_root();
    let owner = User::from_name(SERVICE).ok().flatten().filter(|_| is_packaged);
    let is_service = owner.is_some() && Path::new("/run/systemd/system").is_dir();
    if let Some(mut proxy) = ProxyBundle::parse(&text) {
        proxy.writer = args.writer.unwrap_or(proxy.writer);
        return join_proxy(&proxy, (&dir, owner.as_ref()), is_service && !args.no_start);
    }
    if let Some(bundle) = GuardBundle::parse(&text) {
        let written = install(&bundle.files(&dir), &dir, None)?;
        println!("The guard has its files in {}.", dir.display());
        if is_service && !args.no_start {
            enable(guard::UNIT, "guard").inspect_err(|_| remove(&written))?;
        }
        return Ok(0);
    }
    let bundle = read.map_err(|error| error.to_string()).and_then(|_| Bundle::read(&text[..]));
    let shown = args.bundle.display().to_string();
    let bundle = bundle.map_err(|why| Failure::refused(format!("bundle {shown}: {why}")))?;
    let definition =
        config::cluster::parse(&shown, &bundle.definition).map_err(Failure::refused)?;
    let name = &definition.name;
    let data_dir = std::path::absolute(&args.data_dir).map_err(Failure::usage)?;
    let witness_dir = std::path::absolute(&args.witness_dir).map_err(Failure::usage)?;
    let files = bundle.files(name.as_str(), &dir, &data_dir, &witness_dir);
    let written = install(&files, &dir, owner.as_ref())?;
    println!("Manager {} has its files in {}.", bundle.id, dir.display());
    if args.no_start {
        return Ok(0);
    }
    if is_service {
        enable(SERVICE, "manager").inspect_err(|_| remove(&written))?;
        if !dir.join(guard::ENV).exists() {
            enable(guard::UNIT, "guard")?;
        }
    }
    if args.witness || witnesses::is_used(&definition, &bundle.managers, bundle.id - 1) {
        if is_service {
            enable(witnesses::UNIT, "witness")?;
        } else {
            let config = quote(&dir.join(witnesses::CONFIG).to_string_lossy());
            println!("Unless the witness runs, start it with: conclave witness --config {config}");
        }
    }

    let files = TlsFiles::of(&dir.join("tls"), tls::ADMIN);
    let tls = files.load().map_err(Failure::refused)?.client;
    let addresses: Vec<String> = bundle.managers.iter().map(|it| it.address.to_string()).collect();
    let answers =
        join_all(addresses.iter().map(|address| client::greet(address, Some(&tls)))).await;
    if let Err(silent) = &answers[bundle.id - 1] {
        if is_service {
            return Err(Failure::unreachable(format!(
                "{silent}\nThis bundle is for the host {}. If this is another host, run systemctl disable \
                 --now {SERVICE}, empty {DIR} and {}, and install this host's own bundle.",
                bundle.own().address.host,
                data_dir.display()
            )));
        }
        let config = quote(&dir.join("manager.toml").to_string_lossy());
        println!("Start it with: conclave manager --config {config}");
        println!("When all managers run, repeat conclave join on one of them.");
        return Ok(0);
    }
    let silent: Vec<_> = answers.iter().filter_map(|answer| answer.as_ref().err()).collect();
    let has_group = answers.iter().flatten().any(|(_, hello)| hello.has_group);
    if !silent.is_empty() && !has_group {
        let silent: Vec<&str> = silent.iter().map(|it| it.address.as_str()).collect();
        println!("No cluster is watched yet. Waiting for conclave join on: {}", silent.join(", "));
        println!("If it has run there, open those ports to this host and repeat this command.");
        return Ok(0);
    }
    let reach = Reach::at(addresses[0].clone(), files).with_managers(addresses);
    form(&reach, &bundle).await?;
    if let Some(port) = bundle.http_port {
        println!("{}", super::show::page(bundle.own(), port));
    }
    let file = dir.join(bundle::definition_name(name.as_str()));
    watch(&reach, &config::cluster::load(&file).map_err(Failure::refused)?).await
}

fn join_proxy(
    bundle: &ProxyBundle,
    (dir, owner): (&Path, Option<&User>),
    is_service: bool,
) -> Done {
    let ProxyBundle { conclave_proxy_bundle: cluster, writer, .. } = bundle;
    let (files, unit) = (bundle.files(dir), format!("conclave-proxy@{cluster}"));
    let moved = bundle.moved_files(dir);
    for file in &moved {
        let path = dir.join(&file.name);
        write(&path, file, owner).map_err(|error| {
            Failure::refused(format!("cannot write {}: {error}", path.display()))
        })?;
    }
    if !moved.is_empty() {
        let restarts = is_service && systemctl(&["try-restart", &unit]).is_ok();
        println!("The proxy has its new managers{}.", if restarts { "" } else { "; restart it" });
        return Ok(0);
    }
    let written = install(&files, dir, owner)?;
    if is_service {
        enable(&unit, "proxy").map_err(|failure| {
            remove(&written);
            Failure::refused(format!(
                "{}\nIf another program listens at {writer}, name a free port with --writer.",
                failure.text()
            ))
        })?;
    } else {
        let config = quote(&dir.join(format!("proxy/{cluster}.toml")).to_string_lossy());
        println!(
            "Start the proxy with: conclave proxy {cluster} --client-config {config} --writer {writer}"
        );
    }
    println!("Point this host's applications at {writer}.");
    Ok(0)
}

fn systemctl(words: &[&str]) -> Result<String, String> {
    hosts::run(Command::new("systemctl").args(words), "")
}

/// A unit that has failed would go on trying, and could take its port from another program later.
fn enable(unit: &str, program: &str) -> Result<(), Failure> {
    announce(&format!("Starting the unit {unit}"));
    let was_enabled = systemctl(&["is-enabled", "--quiet", unit]).is_ok();
    systemctl(&["enable", "--now", unit]).map_err(|why| {
        if !was_enabled {
            systemctl(&["disable", "--now", unit]).ok();
        }
        Failure::refused(format!(
            "the {program} did not start: {why}\nRead journalctl -u {unit}, remove the cause, and \
             repeat this command."
        ))
    })?;
    println!("The unit {unit} is enabled and running.");
    Ok(())
}

fn remove(written: &[PathBuf]) {
    for path in written {
        fs::remove_file(path).ok();
    }
}

/// Writes the files that are missing, and returns their paths. A directory with another manager's files is left untouched.
pub(super) fn install(
    files: &[File],
    dir: &Path,
    owner: Option<&User>,
) -> Result<Vec<PathBuf>, Failure> {
    let exists = |file: &&File| dir.join(&file.name).symlink_metadata().is_ok();
    let is_repeated =
        fs::read_to_string(dir.join(&files[0].name)).is_ok_and(|it| it == files[0].text);
    if let Some(file) = files.iter().find(exists).filter(|_| !is_repeated) {
        return Err(Failure::refused(format!(
            "{} exists and is not from this bundle, so nothing was changed. If no manager uses {}, move \
             its files away",
            dir.join(&file.name).display(),
            dir.display()
        )));
    }
    let mut written = Vec::new();
    for file in files.iter().filter(|file| !exists(file)) {
        let path = dir.join(&file.name);
        write(&path, file, owner).map_err(|error| {
            remove(&written);
            let remedy = match error.kind() {
                io::ErrorKind::PermissionDenied => "Run this command as root",
                _ => "Remove the cause and repeat this command",
            };
            Failure::refused(format!("cannot write {}: {error}. {remedy}", path.display()))
        })?;
        written.push(path);
    }
    Ok(written)
}

/// The file appears whole and with its owner, or not at all.
fn write(path: &Path, file: &File, owner: Option<&User>) -> io::Result<()> {
    let missing: Vec<&Path> = path.ancestors().skip(1).take_while(|it| !it.exists()).collect();
    for dir in missing.into_iter().rev() {
        fs::create_dir(dir)?;
        fs::set_permissions(dir, fs::Permissions::from_mode(0o755))?;
    }

    let (mode, is_managers) = match file.readers {
        Readers::All => (0o644, false),
        Readers::Installer => (0o600, false),
        Readers::Manager => (0o600, true),
        Readers::Hook => (0o700, true),
    };
    let owner = owner.filter(|_| is_managers).map(|it| (it.uid.as_raw(), it.gid.as_raw()));
    conclave_durable::replace(path, file.text.as_bytes(), mode, owner)
}

/// Forms the group unless it has members. Another `conclave join` may do that at the same moment.
async fn form(reach: &Reach, bundle: &Bundle) -> Result<(), Failure> {
    let is_formed = async || {
        Ok::<_, Failure>(
            !stored::group_status(&reach.managers()?, "").await?.group.managers.is_empty(),
        )
    };
    if is_formed().await? {
        return Ok(());
    }
    let members = bundle.managers.iter().zip(1..);
    let members = members.map(|(it, id)| format!("{id}={},{}", it.address, it.rack).parse());
    let members = members.collect::<Result<_, _>>().map_err(Failure::refused)?;
    match members::init(reach, members).await {
        Err(failure) if !is_formed().await? => Err(failure),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Applies the definition unless the group has that cluster, and prints the status once it has settled.
async fn watch(reach: &Reach, definition: &ClusterDefinition) -> Done {
    let name = definition.name.as_str();
    if !stored::has_cluster(reach, name).await? {
        apply(reach, definition).await?;
    }
    announce("Waiting until the managers have found the primary and checked the servers");
    let mut until = Instant::now() + ADOPTION;
    loop {
        let status = stored::group_status(&reach.managers()?, name).await;
        let cluster = status.as_ref().ok().and_then(|it| it.clusters.first());
        let has_primary = cluster.is_some_and(|it| it.primary.is_some());
        let is_adopted =
            has_primary && cluster.is_some_and(|it| it.vips.iter().all(|vip| vip.at.is_some()));
        if is_adopted {
            until = until.min(Instant::now() + SETTLING);
        }
        let is_well = is_adopted && status.as_ref().is_ok_and(|it| it.health == Health::Ok);
        if is_well || Instant::now() >= until {
            print!("\n{}", print::glance(&status?, Paint::of_stdout()));
            return has_primary.then_some(0).ok_or_else(|| {
                Failure::refused(format!(
                    "the managers have not found the primary of {name}; see above"
                ))
            });
        }
        sleep(Duration::from_millis(200)).await;
    }
}

/// A new group accepts a definition only once its leader knows the version of every manager.
async fn apply(reach: &Reach, definition: &ClusterDefinition) -> Done {
    let until = Instant::now() + SETTLING;
    loop {
        match stored::send(reach, definition, None).await {
            Err(_) if Instant::now() < until => sleep(Duration::from_millis(200)).await,
            ended => return ended,
        }
    }
}

//! `conclave tls replace-ca`.
//!
//! Every manager trusts both authorities before any manager shows a new certificate, so the group keeps its majority throughout.
//! The new files wait in the folder `next` until the end, and a repeated command uses the same ones.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use rustls::pki_types::{CertificateDer, pem::PemObject};
use tokio::time::{Instant, sleep};

use super::{
    Hosts,
    files::{self, File, Pack, Request},
};
use crate::{
    api::client,
    cli::{Done, Failure, fleet::authority_dir, reach::Reach, rebuild, waits::POLL},
    tls::{self, Holder, Subject, TlsFiles},
};

/// The longest wait for a manager to use its new files.
const RELOAD: Duration = Duration::from_secs(15);

/// Replace the certificate authority and every certificate, without a restart
///
/// The command makes a new CA, and changes the managers' files over your own SSH login. The managers
/// first trust both CAs, then get new certificates, and then stop trusting the old CA. It does not
/// need the old CA's key.
///
/// If guards, proxies, beacons or other operators have certificates, the command stops while both CAs
/// are trusted. Give them their new files, and run it again with --finish. After an interruption, run
/// it again.
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub struct Args {
    /// The CA's folder [default: tls, or the one of conclave init]
    #[arg(long, default_value = "tls", hide_default_value = true)]
    dir: PathBuf,
    /// Go on, because every holder of a certificate has the new files
    #[arg(long)]
    finish: bool,
    /// Show the steps and the certificates; change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    hosts: Hosts,
}

/// The packs by the manager's address.
type Managers = BTreeMap<String, Pack>;

fn holder(pem: &[u8]) -> Option<Holder> {
    Holder::of(&CertificateDer::from_pem_slice(pem).ok()?)
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    fs::read(path)
        .map_err(|error| Failure::refused(format!("cannot read {}: {error}", path.display())))
}

fn write(path: &Path, content: &[u8], mode: u32) -> Result<(), Failure> {
    conclave_durable::replace(path, content, mode, None)
        .map_err(|error| Failure::refused(format!("cannot write {}: {error}", path.display())))
}

/// The CA file, the certificate and the key of each identity on a host, with the certificate's holder.
fn identities(pack: &Pack) -> impl Iterator<Item = ([&File; 3], Holder)> {
    pack.identities.iter().filter_map(|[ca, cert, key]| {
        let files = [pack.file(ca)?, pack.file(cert)?, pack.file(key)?];
        Some((files, holder(&files[1].content())?))
    })
}

pub(in crate::cli) async fn run(reach: &Reach, args: Args) -> Done {
    let (export, _) = rebuild::fetch(reach).await?;
    let (dir, mut managers) = (authority_dir(args.dir.clone()), Managers::new());
    for manager in export.managers.values() {
        reach.with_managers(vec![manager.addr.clone()]).managers()?.any().await?;
        let pack = args.hosts.pack(reach, &manager.addr).map_err(super::or_without_ssh(
            "make a new CA and new certificates with `conclave tls init`. Then take each of these steps on all managers and other \
             holders before the next, with a SIGHUP or a restart after each: append the new ca.pem to the old one; replace the \
             certificate and its key; keep only the new ca.pem.",
        ))?;
        managers.insert(manager.addr.clone(), pack);
    }
    let installed: BTreeMap<String, Holder> =
        managers.values().flat_map(identities).map(|(_, it)| (it.name.clone(), it)).collect();
    if managers.values().any(|it| it.identities.is_empty()) {
        return Err(Failure::refused("the managers run without TLS, so they have no CA"));
    }
    let is_certificate = |it: &PathBuf| {
        it.parent() == Some(&dir)
            && it.extension().is_some_and(|it| it == "pem")
            && !it.ends_with("ca.pem")
    };
    let kept = files::walk(&dir)
        .into_iter()
        .filter(is_certificate)
        .filter_map(|it| Holder::of_file(&it).ok());
    let is_elsewhere = |it: &Holder| {
        !installed.contains_key(&it.name)
            && it.addresses.is_empty()
            && !export.state.access.revoked.contains_key(&it.sha256)
    };
    let others: Vec<Holder> = kept.filter(is_elsewhere).collect();
    let mut waiting: Vec<String> = others.iter().map(|it| it.name.clone()).collect();
    let guarded =
        export.state.iter().filter(|(_, it)| it.members.values().any(|it| it.guard.is_some()));
    waiting.extend(guarded.map(|(name, _)| format!("the guards of {name}")));
    // The old CA's folder may be lost, and the managers do not list beacons or operators.
    waiting.extend((!dir.join("ca.key").exists()).then(|| {
        format!(
            "any proxy, beacon or operator ({} lacks the old CA's files, which would list them)",
            dir.display()
        )
    }));
    for name in export.state.clusters.keys() {
        let proxies = crate::cli::stored::status(&reach.managers()?, name.as_str()).await?.proxies;
        waiting.extend(
            proxies
                .iter()
                .map(|it| format!("the proxy {} of {name}", crate::api::text::safe(&it.name))),
        );
    }
    let names: Vec<&str> =
        installed.keys().chain(others.iter().map(|it| &it.name)).map(String::as_str).collect();
    let next = dir.join("next");
    if args.finish && !next.join("ca.pem").exists() {
        return Err(Failure::refused(format!(
            "no replacement is under way in {}; to begin one, leave out --finish",
            dir.display()
        )));
    }
    if args.dry_run {
        println!(
            "would: make a new CA in {}, and new certificates for {}",
            dir.display(),
            names.join(", ")
        );
        println!(
            "would: let each manager trust both CAs, give it its new certificate, and remove the old CA"
        );
        println!(
            "{}",
            if waiting.is_empty() {
                "nothing was changed".into()
            } else {
                format!("would: stop after the first of these steps for {}", waiting.join(", "))
            }
        );
        return Ok(0);
    }
    if !next.join("ca.pem").exists() {
        fs::remove_dir_all(&next).ok();
        let all = installed.values().chain(&others).filter(|it| it.name != tls::ADMIN);
        let subjects: Vec<Subject> = all
            .map(|it| Subject {
                name: it.name.clone(),
                addresses: it.addresses.clone(),
                rights: Some(it.rights.clone()),
            })
            .collect();
        tls::init_for(&next, &subjects).map_err(Failure::refused)?;
    }
    let change = Change {
        hosts: &args.hosts,
        managers: &managers,
        next: &next,
        new: read(&next.join("ca.pem"))?,
    };
    change.trust_both(&dir).await?;
    if !waiting.is_empty() && !args.finish {
        println!(
            "These hold certificates too: {}.\nGive each one {} and its new pair from {}. Then run this command again with --finish.",
            waiting.join(", "),
            dir.join("ca.pem").display(),
            next.display()
        );
        return Ok(0);
    }
    change.complete(&dir).await?;
    println!(
        "The new CA is in {}. Bundles and older backups hold the old one, so run conclave group backup now.",
        dir.display()
    );
    Ok(0)
}

struct Change<'a> {
    hosts: &'a Hosts,
    managers: &'a Managers,
    next: &'a Path,
    /// The new CA's certificate.
    new: Vec<u8>,
}

impl Change<'_> {
    fn with_new(&self, trusted: &[u8]) -> Vec<u8> {
        let has_it = trusted.windows(self.new.len()).any(|it| it == self.new);
        if has_it { trusted.to_vec() } else { [trusted, b"\n", &self.new].concat() }
    }

    async fn trust_both(&self, dir: &Path) -> Result<(), Failure> {
        for (address, pack) in self.managers {
            let files: Vec<File> = identities(pack)
                .map(|([ca, ..], _)| ca.with_content(&self.with_new(&ca.content())))
                .collect();
            write(
                &dir.join("ca.pem"),
                &files.first().map(File::content).unwrap_or_default(),
                0o644,
            )?;
            self.reload(address, files, &dir.join("ca.pem")).await?;
            println!("{address} trusts both CAs");
        }
        Ok(())
    }

    async fn complete(&self, dir: &Path) -> Result<(), Failure> {
        let new_ca = self.next.join("ca.pem");
        for (address, pack) in self.managers {
            let mut files = Vec::new();
            for ([_, cert, key], holder) in identities(pack) {
                let made = TlsFiles::of(self.next, &holder.name);
                files.extend([
                    key.with_content(&read(&made.key)?),
                    cert.with_content(&read(&made.cert)?),
                ]);
            }
            self.reload(address, files, &new_ca).await?;
            println!("{address} has its new certificate");
        }
        // The operator's own certificate may be in this folder.
        for path in files::walk(self.next).into_iter().filter(|it| *it != new_ca) {
            let mode = if path.extension().is_some_and(|it| it == "key") { 0o600 } else { 0o644 };
            write(&dir.join(path.file_name().unwrap_or_default()), &read(&path)?, mode)?;
        }
        for (address, pack) in self.managers {
            self.reload(
                address,
                identities(pack).map(|([ca, ..], _)| ca.with_content(&self.new)).collect(),
                &new_ca,
            )
            .await?;
            println!("{address} no longer trusts the old CA");
        }
        write(&dir.join("ca.pem"), &self.new, 0o644)?;
        fs::remove_dir_all(self.next).map_err(Failure::refused)
    }

    /// Returns once the manager accepts the new admin certificate, and shows a certificate of `trusted`.
    async fn reload(&self, address: &str, files: Vec<File>, trusted: &Path) -> Result<(), Failure> {
        let again = |it: Failure| {
            Failure::refused(format!(
                "{}\nThe group keeps working. Remove the cause, and run this command again.",
                it.text()
            ))
        };
        self.hosts.ask(address, &Request::Reload { files }).map_err(again)?;
        let client = TlsFiles { ca: trusted.into(), ..TlsFiles::of(self.next, tls::ADMIN) }
            .load()
            .map_err(Failure::refused)?
            .client;
        let until = Instant::now() + RELOAD;
        while let Err(error) = client::greet(address, Some(&client)).await {
            if Instant::now() > until {
                return Err(again(Failure::refused(format!(
                    "the manager does not use its new files; see its log: {error}"
                ))));
            }
            sleep(POLL).await;
        }
        Ok(())
    }
}

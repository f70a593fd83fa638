//! Turns the files of a lost manager into those of a manager on another host.

use std::{fs, path::Path};

use conclave_core::model::WitnessDefinition;

use super::{address_of, files::Pack, host_of};
use crate::{
    cli::{guard, init::witnesses, known_managers, members::Member},
    tls::{self, TlsFiles},
};

/// The files for `member`, with a certificate for its host from the authority in `certificates`. `config` is the path of the
/// manager's configuration, and `all` are the addresses of the new group.
pub(super) fn moved(
    mut pack: Pack,
    (member, all): (&Member, &[String]),
    config: &Path,
    certificates: &Path,
) -> Result<Pack, String> {
    if let Some([_, cert, key]) = pack.identities.first().cloned() {
        let name = format!("restored-m{}", member.id);
        let new = TlsFiles::of(certificates, &name);
        // An earlier run may have named another host.
        fs::remove_file(&new.cert).and(fs::remove_file(&new.key)).ok();
        tls::add(certificates, &[(name, vec![host_of(&member.address).into()])]).map_err(
            |error| format!("a manager on another host needs a new certificate: {error}"),
        )?;
        for (path, made) in [(cert, new.cert), (key, new.key)] {
            pack.replace(
                &path,
                &fs::read(&made).map_err(|error| format!("{}: {error}", made.display()))?,
            );
        }
    }
    let port = member.address.rsplit(':').next().unwrap_or_default();
    let any = if host_of(&member.address).contains(':') { "[::]" } else { "0.0.0.0" };
    edit(&mut pack, config, |table| {
        table.insert("advertise".into(), member.address.as_str().into());
        table.insert("rack".into(), member.rack.as_str().into());
        table.insert("listen".into(), format!("{any}:{port}").into());
        let is_open = |it: &&mut toml::Value| {
            let address = it.as_str().and_then(|it| it.parse::<std::net::SocketAddr>().ok());
            !address.is_some_and(|it| it.ip().is_loopback())
        };
        let listen = table.get_mut("http").and_then(|it| it.get_mut("listen"));
        if let Some(listen) = listen.filter(is_open) {
            let port = listen.as_str().and_then(|it| it.rsplit(':').next()).unwrap_or_default();
            *listen = format!("{any}:{port}").into();
        }
    })?;
    // The cluster file names the witnesses' lost hosts.
    pack.has_witness = false;
    with_managers(pack, all, config)
}

/// Removes what belongs to the host that the files came from, and names the certificate after the new manager. The witness gets that
/// certificate too.
pub(super) fn of_its_own(
    mut pack: Pack,
    (member, witness_port): (&Member, Option<u16>),
    config: &Path,
) -> Result<Pack, String> {
    drop_host_files(&mut pack, config);
    let mut paths = toml::Table::new();
    if let Some([ca, cert, key]) = pack.identities.first().cloned() {
        paths.insert("ca".into(), ca.display().to_string().into());
        for (name, old, ending) in [("cert", cert, "pem"), ("key", key, "key")] {
            let new = old.with_file_name(format!("m{}.{ending}", member.id));
            let Some(file) = pack.file(&old).cloned() else { continue };
            // The command line on that host may use the manager's certificate.
            let is_shared = pack.identities.iter().skip(1).flatten().any(|it| *it == old);
            pack.files.retain(|it| it.path != new && (is_shared || it.path != old));
            paths.insert(name.into(), new.display().to_string().into());
            pack.files.push(file.at(new));
        }
    }
    let with_certificate = |table: &mut toml::Table| {
        if let Some(tls) = table.get_mut("tls").and_then(toml::Value::as_table_mut) {
            tls.extend(paths.clone());
        }
    };
    edit(&mut pack, config, with_certificate)?;
    edit(&mut pack, &config.with_file_name(witnesses::CONFIG), |table| {
        with_certificate(table);
        let any = if host_of(&member.address).contains(':') { "::" } else { "0.0.0.0" };
        let port = witness_port.unwrap_or(WitnessDefinition::PORT);
        table.insert("listen".into(), address_of(any, port).into());
    })?;
    Ok(pack)
}

/// Removes the files of the guard, the proxies and the beacons of the host that the files came from.
pub(super) fn drop_host_files(pack: &mut Pack, config: &Path) {
    let of_host = [guard::ENV, "proxy", "beacon"].map(|it| config.with_file_name(it));
    pack.files.retain(|file| {
        let name = file.path.file_name().unwrap_or_default().to_string_lossy();
        !of_host.iter().any(|it| file.path.starts_with(it))
            && !name.starts_with(known_managers::PREFIX)
    });
}

/// The same files, with a command line that asks these managers.
pub(super) fn with_managers(mut pack: Pack, all: &[String], config: &Path) -> Result<Pack, String> {
    edit(&mut pack, &config.with_file_name("client.toml"), |table| {
        table.insert("managers".into(), all.to_vec().into());
    })?;
    Ok(pack)
}

fn edit(pack: &mut Pack, path: &Path, change: impl FnOnce(&mut toml::Table)) -> Result<(), String> {
    let Some(file) = pack.file(path) else { return Ok(()) };
    let table = crate::input::decode(&file.content()).0.parse::<toml::Table>();
    let mut table =
        table.map_err(|_| format!("{} in the backup is not valid TOML", path.display()))?;
    change(&mut table);
    pack.replace(path, table.to_string().as_bytes());
    Ok(())
}

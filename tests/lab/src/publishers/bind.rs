//! Debian's BIND as the primary name server of one zone, with the `update-policy` of the manual.

use std::{
    fs,
    io::{Read, Write},
    net::Ipv4Addr,
    path::{Path, PathBuf},
};

use super::{Publisher, SECRET, connect, serve::Daemon, site, wait};
use crate::{Host, Lab, Result, error::Context};

/// The name server of `db.example`.
pub struct Bind {
    host: Host,
    dir: PathBuf,
    daemon: Daemon,
}

impl Bind {
    /// # Errors
    /// BIND is not installed.
    pub fn start(lab: &Lab) -> Result<Self> {
        let (host, dir) = site(lab, "bind")?;
        let (ip, at) = (host.ip(), dir.display());
        let key = |name| format!("key {name} {{ algorithm hmac-sha256; secret \"{SECRET}\"; }};\n");
        let settings = format!(
            "options {{ directory \"{at}\"; pid-file none; session-keyfile none; listen-on {{ {ip}; }};\n\
             listen-on-v6 {{ none; }}; recursion no; notify no; dnssec-validation no; }};\ncontrols {{ }};\n{}{}\
             zone db.example {{ type primary; file \"zone\"; update-policy {{\n\
             grant conclave subdomain app1.db.example A AAAA TXT CNAME; grant person zonesub ANY; }}; }};\n",
            key("conclave"),
            key("person")
        );
        let zone = format!("$TTL 5\n@ SOA ns root 1 60 60 600 5\n@ NS ns\nns A {ip}\n");
        for (name, text) in
            [("named.conf", settings), ("zone", zone), ("person.key", key("person"))]
        {
            fs::write(dir.join(name), text).context(|| format!("write {at}/{name}"))?;
        }
        let args = ["-g", "-n", "1", "-c", &format!("{at}/named.conf")].map(str::to_owned);
        let daemon = Daemon::start(&host, Path::new("named"), &args, &dir)?;
        let bind = Self { host, dir, daemon };
        wait("BIND to answer", || bind.addresses("ns").is_some_and(|found| !found.is_empty()));
        Ok(bind)
    }

    /// Runs these commands of `nsupdate` as one update.
    pub fn update(&self, commands: &str) {
        let script = format!("server {}\nzone db.example\n{commands}\nsend\n", self.host.ip());
        let args =
            ["-v", "-k", &self.dir.join("person.key").display().to_string()].map(str::to_owned);
        let output = self.host.run("nsupdate", &args, script.as_bytes()).expect("run nsupdate");
        assert!(output.status.success(), "{output:?}");
    }

    /// The A records of a name in the zone. `dig` takes too long to start for a benchmark.
    fn addresses(&self, name: &str) -> Option<Vec<String>> {
        let mut query = vec![0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        for label in name.split('.').chain(["db", "example", ""]) {
            query.push(label.len() as u8);
            query.extend(label.bytes());
        }
        query.extend([0, 1, 0, 1]);
        let mut stream = connect(&self.host, 53)?;
        stream.write_all(&[&(query.len() as u16).to_be_bytes()[..], &query].concat()).ok()?;
        let mut length = [0; 2];
        stream.read_exact(&mut length).ok()?;
        let mut answer = vec![0; u16::from_be_bytes(length).into()];
        stream.read_exact(&mut answer).ok()?;
        // An A record with a compressed name has 16 bytes, and ends with the address.
        let records = answer[query.len()..].chunks_exact(16).take(answer[7].into());
        let records = records.take_while(|record| record[2..4] == [0, 1]);
        let mut found: Vec<String> =
            records.map(|it| Ipv4Addr::new(it[12], it[13], it[14], it[15]).to_string()).collect();
        found.sort();
        Some(found)
    }
}

impl Publisher for Bind {
    fn name(&self) -> String {
        "dns".into()
    }

    fn keys(&self) -> String {
        format!(
            "kind = \"dns\"\naddresses = [\"{}\"]\nzone = \"db.example\"\ntsig_key = \"conclave\"\n\
             writer_name = \"app1.db.example\"\nreader_name = \"ro.app1.db.example\"",
            self.host.ip()
        )
    }

    fn writers(&self) -> Vec<String> {
        self.addresses("app1").expect("ask BIND")
    }

    fn readers(&self) -> Vec<String> {
        self.addresses("ro.app1").expect("ask BIND")
    }

    fn overwrite(&self, primary: Ipv4Addr) {
        self.update(&format!(
            "update delete app1.db.example A\nupdate add app1.db.example 5 A {primary}"
        ));
    }

    fn freeze(&self, is_frozen: bool) {
        self.daemon.freeze(is_frozen);
    }
}

//! The managers try each replica's login with the certificates of its channel.

use std::{
    fs,
    time::{Duration, UNIX_EPOCH},
};

use conclave_lab::{Group, Host};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd,
};

use super::{say, server, stand, wait_reason};
use crate::cases::stand::SOON;

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

const DAY: u64 = 86_400;

/// Gives the server a certificate that ends in so many seconds.
fn certify(server: &Host, authority: &Authority, seconds: u64) {
    let end = UNIX_EPOCH.elapsed().unwrap() + Duration::from_secs(seconds);
    let mut params = CertificateParams::new([server.ip().to_string()]).unwrap();
    params.not_after = date_time_ymd(1970, 1, 1) + end;
    let key = KeyPair::generate().unwrap();
    let cert = params.signed_by(&key, authority).unwrap().pem();
    for (file, text) in [("ca", authority.pem()), ("cert", cert), ("key", key.serialize_pem())] {
        fs::write(server.srv().join(format!("{file}.pem")), text).unwrap();
    }
    let is_closed = server.sql_value("SELECT @@super_read_only").unwrap();
    server
        .sql(&format!(
            "SET GLOBAL ssl_ca = '/srv/ca.pem', GLOBAL ssl_cert = '/srv/cert.pem', GLOBAL ssl_key = '/srv/key.pem';
            SET sql_log_bin = 0; SET GLOBAL super_read_only = OFF; ALTER INSTANCE RELOAD TLS; SET GLOBAL super_read_only = {is_closed}"
        ))
        .unwrap();
}

fn change(replica: &Host, options: &str) {
    let change = format!(
        "STOP REPLICA IO_THREAD; CHANGE REPLICATION SOURCE TO {options}; START REPLICA IO_THREAD"
    );
    replica.sql(&change).unwrap();
}

fn wait_level(group: &Group<'_>, level: &str) {
    group.wait_cluster(level, SOON, |it| it["protection"]["level"] == level).unwrap();
}

#[test]
fn status_names_a_certificate_that_a_replica_would_refuse_and_one_that_expires_soon() {
    let lab = stand::prepared_lab();
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|name| server(&lab, name));
    let site = authority("site");
    for host in [&db1, &db2, &db3] {
        certify(host, &site, 400 * DAY);
        fs::write(host.srv().join("trusted.pem"), site.pem()).unwrap();
    }
    for replica in [&db2, &db3] {
        change(
            replica,
            "SOURCE_SSL = 1, SOURCE_SSL_CA = '../trusted.pem', SOURCE_SSL_CERT = '/srv/cert.pem', SOURCE_SSL_KEY = '/srv/key.pem'",
        );
    }
    let group = stand::group(&lab, &[]);
    wait_level(&group, "full");

    // The open connections go on.
    certify(&db2, &authority("other"), 400 * DAY);
    wait_reason(&group, "problem.not_ready", "no authority in the channel's SSL_CA has signed");
    certify(&db2, &site, 10 * DAY);
    wait_reason(&group, "problem.requirement", "expires within 10 day(s)");
    wait_level(&group, "full");

    certify(&db2, &site, 400 * DAY);
    group.wait_healthy(SOON).unwrap();
    change(&db3, "SOURCE_TLS_VERSION = 'TLSv1.3'");
    wait_level(&group, "partial");
    assert!(say(&group, &["status", "app1"]).1.contains("note.route_unproved"));
    change(
        &db3,
        "SOURCE_TLS_VERSION = 'TLSv1.2,TLSv1.3', SOURCE_SSL_CERT = '', SOURCE_SSL_KEY = ''",
    );
    wait_level(&group, "full");

    for host in [&db1, &db2, &db3] {
        certify(host, &site, 3);
    }
    wait_reason(&group, "problem.requirement", "it has expired");
    wait_level(&group, "missing");
    assert_eq!(say(&group, &["switchover", "app1", "--dry-run"]).0, Some(1));
}

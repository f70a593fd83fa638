//! A candidate verifies its witness, a witness refuses a revoked manager, and encrypted rows need a key.

use conclave_lab::witness::{DATA_DIR, NAMES};

use super::{
    super::{fence::redefine, field::transport::encrypt_logs},
    Release, settled, stand, two,
};

/// The candidate's connections to the witnesses first lead to its own mysqld, which has another certificate.
fn candidate_refuses_another_certificate(release: Release) {
    let lab = release.lab(two());
    let group = release.group(&lab, &["step_deadline_ms = 3000"]);
    let [db1, db2] = &lab.servers()[..] else { panic!("two servers") };
    let nft = |rules: &str| {
        let output = db2.run("nft", &["-f", "-"], rules.as_bytes()).unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    lab.split("db1", "db2").unwrap();
    db1.sql("INSERT INTO app.t VALUES (1, 'kept', NOW())").unwrap();
    nft("table ip detour {\n chain out {\n type nat hook output priority -100;\n \
         tcp dport 7311 redirect to :3306\n }\n}\n");
    db1.power_off().unwrap();
    let log = || std::fs::read_to_string(db2.srv().join("error.log")).unwrap();
    let fetch = || log().lines().rfind(|it| it.contains(":7311")).map(str::to_owned);
    let is_refusal = |line: &String| line.to_lowercase().contains("connecting to");
    stand::wait("a failed connection", || fetch().as_ref().is_some_and(is_refusal));
    let line = fetch().unwrap();
    assert!(line.contains("SSL") && !line.contains("Access denied"), "{line}");
    nft("delete table ip detour\n");
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    assert_eq!(db2.sql_value("SELECT v FROM app.t").unwrap(), "kept");
}

#[test]
fn candidate_fetches_only_from_the_witness_itself() {
    candidate_refuses_another_certificate(Release::Mysql);
}

#[test]
#[ignore = "needs MariaDB 11.8"]
fn candidate_of_mariadb_fetches_only_from_the_witness_itself() {
    candidate_refuses_another_certificate(Release::MariaDb);
}

#[test]
fn witness_refuses_a_revoked_certificate_also_after_a_restart_without_managers() {
    let lab = Release::Mysql.lab(two());
    let mut group = Release::Mysql.group(&lab, &[]);
    let (host, tls) = (lab.host("m1").unwrap(), group.dir().join("tls").display().to_string());
    let manager = format!("m9={}", host.ip());
    group.expect("m1", &["tls", "add", "--dir", &tls, "--manager", &manager]).unwrap();
    let script = format!(
        "cd {tls} && head -c 5 /dev/zero | curl -si -m 5 --noproxy '*' --http2 --cacert ca.pem --cert m9.pem --key m9.key \
         -H 'content-type: application/grpc' --data-binary @- https://{}:7310/conclave.witness.v1.Witness/Command",
        host.ip()
    );
    let answers = |code: u8| {
        let output = host.run("sh", &["-c", &script], &[]).unwrap();
        String::from_utf8_lossy(&output.stdout).contains(&format!("grpc-status: {code}"))
    };
    let (invalid_argument, unauthenticated) = (3, 16);
    assert!(answers(invalid_argument));
    group.expect("client", &["tls", "revoke", &format!("{tls}/m9.pem")]).unwrap();
    stand::wait("the refusal", || answers(unauthenticated));
    settled(&group);
    let stored = format!("test -s {DATA_DIR}/revoked.txt");
    stand::wait("the file", || group.on_witness_host("w1", &stored).is_ok());
    group.names().iter().for_each(|name| group.kill(name).unwrap());
    group.witness("w1").unwrap().kill().unwrap();
    group.start_witness("w1").unwrap();
    stand::wait("the refusal after the restart", || answers(unauthenticated));
}

#[test]
fn witnesses_get_an_encrypted_binlog_only_with_the_key() {
    let lab = stand::lab();
    encrypt_logs(&lab);
    let mut group = stand::group(&lab, &[]);
    NAMES.iter().for_each(|name| group.start_witness(name).unwrap());
    let sections = group.witness_sections().unwrap();
    redefine(&group, |text| format!("{text}{sections}"));
    let harden = ["cluster", "harden", "app1", "--apply"];
    let refused = stand::say(&group, "client", &harden);
    assert!(!refused.status.success(), "{refused:?}");
    assert!(format!("{refused:?}").contains("witness_plaintext = true"), "{refused:?}");
    lab.host("db1").unwrap().sql("INSERT INTO app.t VALUES (1, 'secret', NOW())").unwrap();
    for name in NAMES {
        assert_eq!(group.on_witness_host(name, &format!("ls {DATA_DIR}")).unwrap(), "");
    }
    redefine(&group, |text| {
        text.replace("[policy]\n", "[policy]\nwitness_plaintext = true\n") + &sections
    });
    group.expect("client", &harden).unwrap();
    settled(&group);
}

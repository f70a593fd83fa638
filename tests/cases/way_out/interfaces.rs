//! A switchover needs a candidate whose host can take the writer VIP.

use conclave_lab::Host;

use super::{say, server, stand};
use crate::cases::stand::SOON;

fn shell(host: &Host, script: &str) -> String {
    let output = host.run("sh", &["-ec", script], b"").unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn switchover_finds_a_renamed_interface_and_never_ends_the_writes_silently() {
    let lab = stand::prepared_lab();
    let group = stand::group(&lab, &[]);
    let [db2, db3] = ["db2", "db3"].map(|name| server(&lab, name));
    let mut writer = stand::writer(&lab);
    let switch = |to| say(&group, &["switchover", "app1", "--to", to, "--yes"]);

    shell(&db2, "ip link set eth1 down; ip link set eth1 name ens4");
    let (code, said) = switch("db2");
    assert!(code == Some(1) && said.contains("gate.not_ready"), "{said}");
    assert_eq!(stand::writable(&lab), ["db1"]);

    // A spare card gets the old name.
    shell(
        &db2,
        "ip link set ens4 up; ip link add eth1 type veth peer name spare; ip link set spare up; ip link set eth1 up",
    );
    group.wait_healthy(SOON).unwrap();
    let (code, said) = switch("db2");
    assert_eq!(code, Some(0), "{said}");
    assert!(shell(&db2, "ip -o address show dev ens4").contains("10.77.200.100"));
    stand::writes_again(&mut writer, stand::now());

    // No check adds an address.
    shell(
        &db3,
        r#"real=$(command -v ip); mount -t tmpfs tmpfs /usr/local/sbin
        printf '#!/bin/sh\n[ "$1 $2" != "addr add" ] || exit 2\nexec %s "$@"\n' "$real" >/usr/local/sbin/ip; chmod 755 /usr/local/sbin/ip"#,
    );
    group.wait_healthy(SOON).unwrap();
    let (code, said) = switch("db3");
    assert!(code == Some(1) && said.contains("the applications do not reach it"), "{said}");
    let primary = stand::new_primary(&group, "db3");
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, &primary);
}

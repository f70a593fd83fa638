//! `conclave proxy` in front of real servers, and the clients of a VIP whose host is lost.

mod access;
mod differential;
mod drivers;
mod faults;
mod frameworks;
mod limits;
mod locks;
mod logins;
mod memory;
mod moves;
mod restarts;
mod traces;
mod vip;

use std::net::Ipv4Addr;

use conclave_lab::{Application, Group, Lab, proxy};

use super::stand::{self, SOON};

fn connect(lab: &Lab, address: Ipv4Addr) -> conclave_lab::Result<Application> {
    lab.host("client").unwrap().application(address, SOON)
}

/// A session on the writer port that has run these statements.
fn session(lab: &Lab, statements: &[&str]) -> Application {
    let mut session = connect(lab, proxy::WRITER).unwrap();
    for sql in ["USE app"].iter().chain(statements) {
        session.sql(SOON, sql).unwrap();
    }
    session
}

/// A session of this account, which has the password `pw`.
fn session_of(lab: &Lab, user: &str, statements: &[&str]) -> Application {
    let mut session = connect(lab, proxy::WRITER).unwrap();
    let account = mysql_async::ChangeUserOpts::default()
        .with_user(Some(user.into()))
        .with_pass(Some("pw".into()));
    session.with(SOON, async |link| link.change_user(account).await).unwrap();
    for sql in statements {
        session.sql(SOON, sql).unwrap();
    }
    session
}

fn value(session: &mut Application, sql: &str) -> String {
    session.sql(SOON, sql).unwrap()[0][0].clone()
}

fn server(session: &mut Application) -> String {
    value(session, "SELECT CONCAT('db', @@server_id)")
}

fn error(session: &mut Application, sql: &str) -> String {
    session.sql(SOON, sql).unwrap_err().to_string()
}

/// The proxy ends the connection as a lost server does, and logs this reason.
fn assert_closed(group: &Group<'_>, session: &mut Application, sql: &str, reason: &str) {
    let said = error(session, sql);
    assert!(!said.contains("conclave proxy:"), "{said}");
    stand::wait(reason, || std::fs::read_to_string(group.log("proxy")).unwrap().contains(reason));
}

fn get(lab: &Lab, path: &str) -> String {
    let url = format!("http://{}/{path}", proxy::HTTP);
    String::from_utf8(
        lab.host("client")
            .unwrap()
            .run("curl", &["-s", "--noproxy", "*", &url], b"")
            .unwrap()
            .stdout,
    )
    .unwrap()
}

fn await_metric(lab: &Lab, line: &str) {
    stand::wait(line, || get(lab, "metrics").contains(&format!("\nconclave_proxy_{line}\n")));
}

/// Waits until the server runs a `SLEEP` in so many sessions.
fn await_sleepers(lab: &Lab, server: &str, count: usize) {
    let ask = "SELECT COUNT(*) FROM information_schema.processlist WHERE STATE = 'User sleep'";
    stand::wait("the statements to run", || {
        lab.host(server).unwrap().sql_value(ask).unwrap() == count.to_string()
    });
}

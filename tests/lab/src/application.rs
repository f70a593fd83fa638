//! A connection of the application's account, from a host to any address of the lab.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use mysql_async::{Conn, OptsBuilder};
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use crate::error::{Context, Error, Result};
use crate::host::Host;
use crate::mysql::{Rows, rows};
use crate::spec::MYSQL_PORT;
use crate::template::{APP_PASSWORD, APP_USER};

/// An open connection. Dropping it closes the socket, also while a statement is running.
#[derive(Debug)]
pub struct Application {
    runtime: Runtime,
    conn: Conn,
    address: SocketAddr,
}

impl Host {
    /// Connects to MySQL's port at an address.
    ///
    /// # Errors
    /// The host is off, or no server accepted the login within `limit`.
    pub fn application(&self, address: impl Into<IpAddr>, limit: Duration) -> Result<Application> {
        self.application_at((address.into(), MYSQL_PORT).into(), limit)
    }

    /// As [`Host::application`], with another port.
    ///
    /// # Errors
    /// As [`Host::application`].
    pub fn application_at(&self, address: SocketAddr, limit: Duration) -> Result<Application> {
        let opts = OptsBuilder::default()
            .ip_or_hostname(address.ip().to_string())
            .tcp_port(address.port())
            .prefer_socket(false)
            .user(Some(APP_USER))
            .pass(Some(APP_PASSWORD));
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.context(|| "make a runtime".into())?;
        // A socket stays in the network namespace that it was made in.
        let inside = || runtime.block_on(async { timeout(limit, Conn::new(opts)).await });
        let opened =
            self.namespaces()?.within(inside).context(|| format!("enter {}", self.name()))?;
        let conn = answer(opened, address, "connect")?;
        Ok(Application { runtime, conn, address })
    }
}

impl Application {
    /// Runs statements, and returns the rows of all of them. Drop the connection after an error.
    ///
    /// # Errors
    /// The server refused, the connection broke, or `limit` passed.
    pub fn sql(&mut self, limit: Duration, statements: &str) -> Result<Rows> {
        let Application { runtime, conn, address } = self;
        let asked = runtime.block_on(async { timeout(limit, rows(conn, statements)).await });
        answer(asked, *address, statements)
    }

    /// Runs any call of the driver.
    ///
    /// # Errors
    /// As [`Application::sql`].
    pub fn with<T>(
        &mut self,
        limit: Duration,
        call: impl AsyncFnOnce(&mut Conn) -> mysql_async::Result<T>,
    ) -> Result<T> {
        let Application { runtime, conn, address } = self;
        answer(
            runtime.block_on(async { timeout(limit, call(conn)).await }),
            *address,
            "a call of the driver",
        )
    }
}

fn answer<T>(
    asked: std::result::Result<mysql_async::Result<T>, tokio::time::error::Elapsed>,
    address: SocketAddr,
    statement: &str,
) -> Result<T> {
    let failed =
        |message| Error::Sql { host: address.to_string(), message, statement: statement.into() };
    asked
        .map_err(|_| failed("no answer in time".into()))?
        .map_err(|error| failed(error.to_string()))
}

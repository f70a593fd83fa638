//! MySQL's client/server protocol, as far as a server needs it that lets everybody in and answers queries.
//! **Source:** MySQL source code documentation, "Client/Server Protocol".

use std::io;

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};

/// A client's connection. The buffer saves a system call for each query.
pub type Stream = BufReader<TcpStream>;

/// Protocol 4.1, several statements and results, authentication plugins.
const CAPABILITIES: u32 = 0x001f_a20d;
const MORE_RESULTS: u16 = 8;
const AUTOCOMMIT: u16 = 2;
const PING: u8 = 14;
const QUERY: u8 = 3;
const QUIT: u8 = 1;
/// A text column.
const VAR_STRING: u8 = 0xfd;

/// A command of a client.
pub enum Request {
    Query(String),
    Ping,
}

/// The answer to one statement.
pub enum Reply {
    Ok,
    Rows { columns: Vec<String>, rows: Vec<Vec<Option<String>>> },
    Error { code: u16, text: String },
}

impl Reply {
    pub fn error(code: u16, text: &str) -> Self {
        Reply::Error { code, text: text.to_owned() }
    }

    pub fn syntax(sql: &str) -> Self {
        Self::error(1064, &format!("You have an error in your SQL syntax near '{sql}'"))
    }
}

pub fn rows(columns: &[&str], rows: Vec<Vec<Option<String>>>) -> Reply {
    Reply::Rows { columns: columns.iter().map(|name| (*name).to_owned()).collect(), rows }
}

/// No row, or one with these columns.
pub fn table_of<const N: usize>(row: Option<[(&str, Option<String>); N]>) -> Reply {
    let Some(row) = row else { return rows(&["none"], Vec::new()) };
    let columns: Vec<&str> = row.iter().map(|(name, _)| *name).collect();
    rows(&columns, vec![row.iter().map(|(_, value)| value.clone()).collect()])
}

/// The same, without NULL.
pub fn table<const N: usize>(row: Option<[(&str, String); N]>) -> Reply {
    table_of(row.map(|row| row.map(|(name, value)| (name, Some(value)))))
}

/// The server's first packet.
pub fn greeting(id: u32, version: &str, plugin: &str) -> Vec<u8> {
    let mut body = vec![10];
    body.extend(version.as_bytes());
    body.push(0);
    body.extend(id.to_le_bytes());
    body.extend(b"saltsalt\0");
    body.extend(&CAPABILITIES.to_le_bytes()[..2]);
    body.push(0xff);
    body.extend(AUTOCOMMIT.to_le_bytes());
    body.extend(&CAPABILITIES.to_le_bytes()[2..]);
    body.push(21);
    body.extend([0; 10]);
    body.extend(format!("saltsaltsalt\0{plugin}\0").bytes());
    body
}

/// Greets a client, and accepts any login.
pub async fn greet(stream: &mut Stream, id: u32, version: &str) -> io::Result<()> {
    let mut out = Vec::new();
    push(&mut out, &mut 0, &greeting(id, version, "mysql_native_password"));
    stream.write_all(&out).await?;
    let (number, _) = read(stream).await?;
    let mut out = Vec::new();
    push(&mut out, &mut number.wrapping_add(1), &ok(AUTOCOMMIT));
    stream.write_all(&out).await
}

/// The next command, or `None` if the client ends the connection.
pub async fn request(stream: &mut Stream) -> io::Result<Option<Request>> {
    let (_, body) = read(stream).await?;
    match body.split_first() {
        Some((&QUERY, sql)) => Ok(Some(Request::Query(String::from_utf8_lossy(sql).into_owned()))),
        Some((&PING, _)) => Ok(Some(Request::Ping)),
        Some((&QUIT, _)) | None => Ok(None),
        Some((other, _)) => Err(io::Error::other(format!("command {other} is not known"))),
    }
}

/// The answers to the statements of one query.
pub fn encode(replies: &[Reply]) -> Vec<u8> {
    let (mut out, mut number) = (Vec::with_capacity(4096), 1);
    for (at, reply) in replies.iter().enumerate() {
        let more = if at + 1 < replies.len() { MORE_RESULTS } else { 0 };
        let status = AUTOCOMMIT | more;
        match reply {
            Reply::Ok => push(&mut out, &mut number, &ok(status)),
            Reply::Error { code, text } => {
                let head = [&[0xff][..], &code.to_le_bytes(), b"#HY000"].concat();
                push(&mut out, &mut number, &[&head, text.as_bytes()].concat());
            }
            Reply::Rows { columns, rows } => {
                push(&mut out, &mut number, &[columns.len() as u8]);
                for name in columns {
                    push_with(&mut out, &mut number, |out| column(out, name));
                }
                push(&mut out, &mut number, &end(status));
                for row in rows {
                    push_with(&mut out, &mut number, |out| {
                        for value in row {
                            match value {
                                Some(text) => string(out, text),
                                None => out.push(0xfb),
                            }
                        }
                    });
                }
                push(&mut out, &mut number, &end(status));
            }
        }
    }
    out
}

async fn read(stream: &mut Stream) -> io::Result<(u8, Vec<u8>)> {
    let mut head = [0; 4];
    stream.read_exact(&mut head).await?;
    let [a, b, c, number] = head;
    let mut body = vec![0; u32::from_le_bytes([a, b, c, 0]) as usize];
    stream.read_exact(&mut body).await?;
    Ok((number, body))
}

fn push(out: &mut Vec<u8>, number: &mut u8, body: &[u8]) {
    push_with(out, number, |out| out.extend(body));
}

fn push_with(out: &mut Vec<u8>, number: &mut u8, body: impl FnOnce(&mut Vec<u8>)) {
    let head = out.len();
    out.extend([0, 0, 0, *number]);
    body(out);
    let length = (out.len() - head - 4) as u32;
    out[head..head + 3].copy_from_slice(&length.to_le_bytes()[..3]);
    *number = number.wrapping_add(1);
}

fn ok(status: u16) -> Vec<u8> {
    [&[0, 0, 0][..], &status.to_le_bytes(), &[0, 0]].concat()
}

fn end(status: u16) -> Vec<u8> {
    [&[0xfe, 0, 0][..], &status.to_le_bytes()].concat()
}

/// With its length before it.
fn string(out: &mut Vec<u8>, text: &str) {
    match u8::try_from(text.len()) {
        Ok(length) if length < 0xfb => out.push(length),
        Ok(_) | Err(_) => {
            out.push(0xfc);
            out.extend((text.len() as u16).to_le_bytes());
        }
    }
    out.extend(text.as_bytes());
}

fn column(out: &mut Vec<u8>, name: &str) {
    for text in ["def", "", "", "", name, name] {
        string(out, text);
    }
    out.extend([0x0c, 0xff, 0, 0xff, 0xff, 0, 0, VAR_STRING, 0, 0, 0, 0, 0]);
}

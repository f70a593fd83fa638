//! Slow uploads and unfinished logins, while the kernel caps the proxy's memory.

use std::{
    io::{Read, Write},
    net::TcpStream,
    time::Duration,
};

use conclave_lab::{Lab, proxy};

use super::{await_metric, session, value};
use crate::cases::stand::{self, SOON};

const FULL_FRAME: usize = 0xff_ffff;

fn frame(number: u8, body: &[u8]) -> Vec<u8> {
    [&body.len().to_le_bytes()[..3], &[number], body].concat()
}

/// The number and the bytes of the next packet.
fn read(stream: &mut TcpStream) -> (u8, Vec<u8>) {
    let mut header = [0; 4];
    stream.read_exact(&mut header).unwrap();
    let mut body = vec![0; u32::from_le_bytes([header[0], header[1], header[2], 0]) as usize];
    stream.read_exact(&mut body).unwrap();
    (header[3], body)
}

fn greeted(lab: &Lab) -> TcpStream {
    let connect = || TcpStream::connect((proxy::WRITER, 3306));
    let mut stream = lab.host("client").unwrap().within(connect).unwrap().unwrap();
    stream.set_read_timeout(Some(SOON)).unwrap();
    read(&mut stream);
    stream
}

/// A session of an account without a password.
fn logged_in(lab: &Lab) -> TcpStream {
    let mut stream = greeted(lab);
    let login = [&b"\0\x82\x08\0\0\0\0\x01\x08"[..], &[0; 23], b"blank\0\0caching_sha2_password\0"];
    stream.write_all(&frame(1, &login.concat())).unwrap();
    loop {
        match read(&mut stream) {
            (_, body) if body[0] == 0 => return stream,
            (number, body) if body[0] == 0xfe => stream.write_all(&frame(number + 1, &[])).unwrap(),
            (_, body) => assert_eq!(body, [1, 3]),
        }
    }
}

#[test]
fn slow_uploads_and_unfinished_logins_starve_no_other_client() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let options = ["--max-memory", "128", "--max-packet", "32", "--wait", "60"];
    let mut capped = group.start_capped_proxy(Some(384 << 20), &options).unwrap();
    await_metric(&lab, "takes_writes 1");
    lab.host("db1").unwrap().sql("CREATE USER blank").unwrap();
    let mut bystander = session(&lab, &[]);
    let mut works = || {
        let sql = format!("DO '{}'", "x".repeat(40_000));
        bystander.sql(Duration::from_secs(20), &sql).unwrap();
        assert_eq!(value(&mut session(&lab, &[]), "SELECT 1"), "1");
    };

    // Each upload stops after its first MiB. Together they have announced more than the cap.
    let text = [&b"\x03DO 1"[..], &vec![b' '; FULL_FRAME]].concat();
    let upload = [frame(0, &text[..FULL_FRAME]), frame(1, &text[FULL_FRAME..])].concat();
    let mut slow = [(); 30].map(|()| logged_in(&lab));
    slow.iter_mut().for_each(|it| it.write_all(&upload[..1 << 20]).unwrap());
    works();
    std::thread::scope(|scope| {
        for stream in &mut slow {
            let rest = &upload[1 << 20..];
            scope.spawn(move || {
                stream.write_all(rest).unwrap();
                let (_, reply) = read(stream);
                assert_eq!(reply[0], 0, "{}", String::from_utf8_lossy(&reply));
            });
        }
        works();
    });

    let half = &frame(1, &vec![0; 128 << 10])[..128 << 10];
    let begin = |_| {
        let mut stream = greeted(&lab);
        // The proxy closes a login for which it has no room.
        drop(stream.write_all(half));
        stream
    };
    let unfinished: Vec<TcpStream> = (0..900).map(begin).collect();
    works();
    let is_open = |mut stream: &TcpStream| {
        stream.set_nonblocking(true).unwrap();
        stream.read(&mut [0]).is_err_and(|it| it.kind() == std::io::ErrorKind::WouldBlock)
    };
    let open = unfinished.iter().filter(|it| is_open(it)).count();
    assert!(open * half.len() <= 64 << 20, "{open} logins are open");
    assert!(capped.is_running());
}

//! Asks a host whether its mysqld runs, and how it has ended.

use conclave_core::{
    model::{Mono, process::Process},
    ports::{Place, PortError},
};

use super::{SshPort, files::answered, script::script, shell::assign, unit::MYSQLD};

fn script(data_dir: &str, log_bin: &str) -> String {
    let values = assign(&[("data_dir", data_dir.trim_end_matches('/')), ("log_bin", log_bin)]);
    format!("{values}{MYSQLD}{}", script!("process.sh"))
}

fn parse(printed: &str) -> Option<Process> {
    Some(match printed.lines().last()? {
        "running" => Process::Running,
        "stopped" => Process::Stopped,
        "killed" => Process::Killed,
        "closed" => Process::ShutDown,
        "gone" => Process::Gone,
        _ => return None,
    })
}

impl SshPort {
    /// The command changes nothing.
    pub(crate) async fn process(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<Process, PortError> {
        let script =
            script(&place.server.data_dir, place.server.log_bin.as_deref().unwrap_or_default());
        let printed = self.ask(place, "read the state of mysqld", script, deadline).await?;
        parse(&printed).ok_or_else(|| {
            answered(format!("read the state of mysqld: unexpected output {printed:?}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use super::*;

    /// The answer for a data directory whose binlog ends with a file of these flags, beside a relay log.
    fn state(flags: Option<u8>, is_named: bool) -> Option<Process> {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, flags: u8| {
            let mut head = [0; 30];
            head[..4].copy_from_slice(b"\xfebin");
            head[21] = flags;
            fs::write(dir.path().join(name), head).unwrap();
            let (base, _) = name.split_once('.').unwrap();
            fs::write(dir.path().join(format!("{base}.index")), format!("./{name}\n")).unwrap();
        };
        write("a-relay.000001", 0x41);
        if let Some(flags) = flags {
            write("bin.999999", 1 - flags);
            write("bin.1000000", flags);
        }
        let data_dir = dir.path().to_str().unwrap();
        let log_bin = if is_named { format!("{data_dir}/bin") } else { String::new() };
        let output = Command::new("sh").args(["-c", &script(data_dir, &log_bin)]).output().unwrap();
        parse(&String::from_utf8(output.stdout).unwrap())
    }

    #[test]
    fn only_the_newest_binlog_file_tells_a_crash_from_a_shutdown() {
        for is_named in [false, true] {
            assert_eq!(state(Some(1), is_named), Some(Process::Killed));
            assert_eq!(state(Some(0), is_named), Some(Process::ShutDown));
            assert_eq!(state(None, is_named), Some(Process::Gone));
        }
    }
}

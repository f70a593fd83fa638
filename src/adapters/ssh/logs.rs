//! Binary log files of dead servers, over SSH: listed, read in ranges, and handed to another server
//! as the relay log of a channel of its own.
//!
//! ```text
//!   list      one script: is mysqld gone? which files does the index name, how long are they?
//!   Reader    one shell on the host that answers "offset length path" with those bytes (see [`super::reader`])
//!   Bringing  what is read there on its way to another host (see [`super::carry`]); the file gets its
//!             name through the turnstile
//! ```
//! Reading changes nothing, so that it needs no turnstile. What is uploaded lies under a name of one
//! run of one step, which nobody reads; putting it where the server looks is a command like others.

mod locate;

use std::time::Duration;

use conclave_binlog::{
    Chain, Fault, FileFault, LogFile, Previous, Selection, Wanted, head, index, select_from,
    tail::{Question, pieces, torn},
};
use conclave_core::{
    model::{
        DiskLog, GtidSet, Known, LogPoint, Micros, Mono, SshTarget, Trail,
        rewind::{Miss, Tail},
    },
    ports::{
        Brought, Logs, NotBrought, Place, PortError, Remote, RemoteCommand, RescueOrder, Trouble,
    },
};
use tokio::time::timeout;

use super::script::{Script, script};
use super::{
    Shared, SshPort,
    carry::{self, Bringing},
    command::{self, quote},
    files::{Listed, Mysqld, Names, answered, seconds, unreadable},
    reader::Reader,
    session::{self, Channel},
    target,
    unit::FIND,
};
use crate::clock::SystemClock;

/// Longest list of files that is read.
const LIST_BYTES: usize = 4 << 20;

/// Time for the last command of a rescue, which only gives files their names.
const PUT: Duration = Duration::from_secs(30);

/// Longest time for removing what was brought in vain.
const TIDY: Micros = Micros(2_000_000);

/// Nobody may write while a dead server's log is read.
const GONE: Script = script!("require_gone.sh");

/// Prints the kilobytes that are free beside the data, or what is missing: tools, or the unit without which
/// no fence is proved, and nothing is read.
const ROOM: Script = script!("room.sh");

/// Another host may write the folder over the network, so a fresh file counts too.
const COPYING: Script = script!("is_copying.sh");

/// Prints what there is, or why it is not to be read.
const LIST: Script = script!("list_logs.sh");

/// The same of directories that `mysqlbinlog --raw` fills.
const COPIES: Script = script!("list_copies.sh");

/// What [`LIST`] printed.
fn listed(what: &str, said: &str) -> Result<Vec<Listed>, PortError> {
    let mut out: Vec<Listed> = Vec::new();
    let mut is_whole = false;
    for line in said.lines() {
        let (kind, rest) = line.split_once(' ').unwrap_or((line, ""));
        match (kind, out.last_mut()) {
            (".", _) => is_whole = true,
            ("R", _) => {
                return Err(answered(format!(
                    "{what}: mysqld is running on that host (pid {rest})"
                )));
            }
            ("E", _) => return Err(answered(format!("{what}: {rest}"))),
            ("I", _) => out.push(Listed { index: rest.into(), ..Listed::default() }),
            ("L", Some(log)) => {
                log.lines.extend_from_slice(rest.as_bytes());
                log.lines.push(b'\n');
            }
            ("D", Some(log)) => log.dir = rest.into(),
            ("F", Some(log)) => {
                let (len, path) = rest.split_once(' ').unwrap_or_default();
                let name = path.rsplit('/').next().unwrap_or_default().to_owned();
                if let Ok(len) = len.parse() {
                    log.files.push(LogFile { name, len });
                }
            }
            _ => return Err(answered(format!("{what}: unexpected output {line:?}"))),
        }
    }
    match is_whole {
        true => Ok(out),
        false => Err(answered(format!("{what}: the file list is incomplete: {}", said.trim()))),
    }
}

impl Shared {
    /// A channel on which that runs as root.
    pub(super) async fn start(
        &self,
        target: &SshTarget,
        script: &str,
        patience: Micros,
    ) -> Result<Channel, PortError> {
        let deadline = SystemClock.after(seconds(patience));
        let found = self.login(target, deadline).await?;
        Ok(self.begin((target, found), command::in_sh(script), Duration::MAX, deadline).await?.1)
    }

    /// The log files of a server.
    pub(super) async fn list(
        &self,
        place: &Place,
        mysqld: Mysqld,
        patience: Micros,
    ) -> Result<Vec<Listed>, PortError> {
        let target = target(place)?;
        let what = format!("read the binary log on {}", session::label(target));
        let gone = match mysqld {
            Mysqld::Gone => format!("{}{GONE}", command::MYSQLD),
            Mysqld::Any => String::new(),
        };
        let list = if place.server.is_copy() { COPIES } else { LIST };
        let script = format!(
            "LC_ALL=C\ndata_dir={}\nlog_bin={}\n{gone}{list}",
            quote(place.server.data_dir.trim_end_matches('/')),
            quote(place.server.log_bin.as_deref().unwrap_or_default()),
        );
        let mut channel = self.start(target, &script, patience).await?;
        let ended = session::read_to_end(&mut channel, LIST_BYTES);
        match timeout(seconds(patience), ended).await {
            Ok(exit) => listed(&what, &exit.text),
            Err(_) => Err(PortError::not_done(Trouble::Silent, format!("{what}: no answer"))),
        }
    }

    /// Removes a file that only this run of a step has written.
    pub(super) async fn remove(&self, target: &SshTarget, path: &str) -> Result<(), PortError> {
        let mut channel = self.start(target, &format!("rm -f -- {}", quote(path)), TIDY).await?;
        let ended = timeout(seconds(TIDY), session::read_to_end(&mut channel, 0)).await;
        ended.map(drop).map_err(|_| answered(format!("remove {path}: no answer")))
    }
}

/// The binary log among what the indexes name: relay logs have an index, too.
async fn find(
    shared: &Shared,
    place: &Place,
    mysqld: Mysqld,
    patience: Micros,
    told: &(dyn Fn(u64) + Send + Sync),
) -> Result<(String, Chain), PortError> {
    let label = session::label(target(place)?);
    let (mut seen, mut found) = (Vec::new(), None);
    for log in shared.list(place, mysqld, patience).await? {
        let (chain, mismatches) = index::reconcile(&log.lines, &log.files);
        let Some(newest) = chain.files.last() else {
            seen.push(format!("{} lists no existing file", log.index));
            continue;
        };
        let reader = shared.reader(place, (&log.dir, &log.files), patience, told).await?;
        let head = head(&reader, newest).await;
        let head = head.map_err(|fault| unreadable(&label, &fault))?;
        match &found {
            _ if head.is_relay => seen.push(format!("{} is a relay log index", log.index)),
            _ if index::lacks_newest(&chain, &mismatches) => {
                return Err(unreadable(&label, &Fault::NextIsMissing.of(&newest.name)));
            }
            None if is_of_one(place) => return Ok((log.dir, chain)),
            None => found = Some((log.index, log.dir, chain)),
            Some((index, dir, _)) if *dir == log.dir && *index != log.index => {
                return Err(answered(format!(
                    "read the binary log on {label}: {dir} holds the binary logs of several \
                     servers; set log_bin for this server in the cluster configuration"
                )));
            }
            Some(_) => {}
        }
    }
    if let Some((_, dir, chain)) = found {
        return Ok((dir, chain));
    }
    let seen = if seen.is_empty() { "no index file".into() } else { seen.join(", ") };
    Err(answered(format!(
        "read the binary log on {label}: found {seen} in {}; if the binary log is elsewhere, set \
         log_bin for this server in the cluster configuration",
        place.server.log_bin.as_ref().unwrap_or(&place.server.data_dir)
    )))
}

/// Its definition names its own log, or its own directory: others are not looked at.
fn is_of_one(place: &Place) -> bool {
    place.server.log_bin.as_ref().is_none_or(|log_bin| !log_bin.ends_with('/'))
}

/// Reads on from the place that whoever has most has come to in the log that was copied. The directory may hold
/// files of an earlier primary behind it: what they begin with does not go on from what is before.
async fn read_copy(
    reader: &Reader<'_>,
    log: &Listed,
    (known, from): (&Known, &LogPoint),
) -> Result<(Chain, Selection), FileFault> {
    let begin = index::log_name(&from.file);
    let named = log.files.iter().filter_map(|file| Some((index::log_name(&file.name)?, file)));
    let follows = |name: &index::LogName| {
        begin.as_ref().is_some_and(|it| name.base == it.base && name.number >= it.number)
    };
    let mut files: Vec<_> = named.filter(|(name, _)| follows(name)).collect();
    files.sort_by_key(|(name, _)| name.number);
    let mut chain = Chain { files: files.into_iter().map(|(_, file)| file.clone()).collect() };
    chain.index_of(&from.file)?;
    let mut before = GtidSet::empty();
    for number in 0..chain.files.len() {
        let head = match head(reader, &chain.files[number]).await {
            Ok(head) => head,
            // One that was just begun.
            Err(fault) if number > 0 && matches!(fault.fault, Fault::NoHead { .. }) => {
                chain.files.truncate(number);
                break;
            }
            Err(fault) => return Err(fault),
        };
        let all = match head.previous {
            Previous::MySql(all) => all,
            Previous::MariaDb(list) => list.iter().fold(GtidSet::empty(), |sum, gtid| {
                sum.union(&GtidSet::up_to(gtid.origin(), gtid.number))
            }),
            Previous::Unsaid => GtidSet::empty(),
        };
        if !before.is_subset(&all) {
            chain.files.truncate(number);
            break;
        }
        before = all;
    }
    let wanted = Wanted::Beyond(&known.gtids);
    let found = select_from(reader, &chain, &from.file, from.position, wanted).await?;
    chain.check_whole(0)?;
    Ok((chain, found))
}

impl SshPort {
    /// Sees whether a rescue would find on that host what it needs: tools, a binary log that can be
    /// read, and room for what is brought there if its server is promoted. mysqld may run.
    ///
    /// # Errors
    /// Something is missing, or nobody can tell.
    pub async fn inspect(&self, place: &Place, patience: Micros) -> Result<(), PortError> {
        if place.server.is_copy() {
            return self.find_copy(place, patience).await.map(drop);
        }
        let (_, chain) = find(&self.shared, place, Mysqld::Any, patience, &|_| {}).await?;
        let (target, data_dir) = (target(place)?, &place.server.data_dir);
        let label = session::label(target);
        let unit = quote(place.server.service.as_deref().unwrap_or_default());
        let script = format!("LC_ALL=C\ndata_dir={}\nunit={unit}\n{FIND}{ROOM}", quote(data_dir));
        let mut channel = self.shared.start(target, &script, patience).await?;
        let ended = session::read_to_end(&mut channel, LIST_BYTES);
        let exit = timeout(seconds(patience), ended).await.map_err(|_| {
            PortError::not_done(
                Trouble::Silent,
                format!("check free disk space on {label}: no answer"),
            )
        })?;
        let said = exit.text.trim();
        let free: u64 = said.parse().map_err(|_| answered(format!("{label}: {said}")))?;
        let largest = chain.files.iter().map(|file| file.len).max().unwrap_or(0);
        match free >= largest >> 10 {
            true => Ok(()),
            false => Err(answered(format!(
                "{label}: {} MB are free in {data_dir}, less than the size of its largest binary \
                 log ({} MB)",
                free >> 10,
                largest >> 20
            ))),
        }
    }
}

impl SshPort {
    /// The directory of a binlog server's readable copy.
    async fn find_copy(&self, place: &Place, patience: Micros) -> Result<String, PortError> {
        for log in self.shared.list(place, Mysqld::Any, patience).await? {
            let reader =
                self.shared.reader(place, (&log.dir, &log.files), patience, &|_| {}).await?;
            for file in log.files.iter().rev() {
                if head(&reader, file).await.is_ok_and(|head| !head.is_relay) {
                    return Ok(log.dir.clone());
                }
            }
        }
        Err(no_copy(place))
    }

    /// Fails if a binlog server's copy is unreadable, or no program writes it. The primary's death ends `mysqlbinlog`, so
    /// this check must not refuse a failover.
    pub(crate) async fn check_copying(
        &self,
        place: &Place,
        patience: Micros,
    ) -> Result<(), PortError> {
        let dir = self.find_copy(place, patience).await?;
        let (script, deadline) =
            (format!("dir={}{COPYING}", quote(&dir)), SystemClock.after(seconds(patience)));
        match self.ask(place, "check the copy of the binlog", script, deadline).await?.trim() {
            "stopped" => Err(answered(format!(
                "the copy has stopped, because no program writes in {dir}; start mysqlbinlog again"
            ))),
            _ => Ok(()),
        }
    }

    /// See [`conclave_core::ports::Ports::logged_by_recovery`].
    pub(crate) async fn logged_by_recovery(
        &self,
        place: &Place,
        path: &str,
        patience: Micros,
    ) -> Result<GtidSet, PortError> {
        let label = session::label(target(place)?);
        let (dir, chain) = find(&self.shared, place, Mysqld::Any, patience, &|_| {}).await?;
        let reader = self.shared.reader(place, (&dir, &chain.files), patience, &|_| {}).await?;
        let name = path.rsplit('/').next().unwrap_or_default();
        let found = async {
            conclave_binlog::recovered::find(&reader, &chain, chain.index_of(name)?).await
        };
        found.await.map_err(|fault| unreadable(&label, &fault))
    }

    /// See [`conclave_core::ports::Ports::read_tail`].
    pub(crate) async fn read_tail(
        &self,
        place: &Place,
        known: &Known,
        patience: Micros,
    ) -> Result<Result<(Tail, Trail), Miss>, PortError> {
        let label = session::label(target(place)?);
        let (dir, chain) = find(&self.shared, place, Mysqld::Gone, patience, &|_| {}).await?;
        let reader = self.shared.reader(place, (&dir, &chain.files), patience, &|_| {}).await?;
        let found = conclave_binlog::cut::find(&reader, (&dir, &chain), known).await;
        Ok(match found.map_err(|fault| unreadable(&label, &fault))? {
            Ok(tail) => {
                Ok((tail, self.log_marks(place, None, SystemClock.after(seconds(patience))).await?))
            }
            Err(why) => Err(why),
        })
    }
}

fn no_copy(place: &Place) -> PortError {
    let dirs = place.server.log_bin.as_deref().unwrap_or_default();
    answered(format!("{}: no binary log files are in {dirs}", place.server.name))
}

impl SshPort {
    /// What a copy of a log holds beside what others are known to have.
    async fn copied(
        &self,
        place: &Place,
        (known, uuid): (&Known, &str),
        patience: Micros,
        told: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<DiskLog, PortError> {
        let label = session::label(target(place)?);
        let refused = |why: &str| answered(format!("read the copy on {label}: {why}"));
        if known.by_place.is_some() {
            return Err(refused(
                "without GTIDs the managers cannot tell which of its transactions are new",
            ));
        }
        let from = known.up_to.as_ref();
        let from =
            from.ok_or_else(|| refused("no stopped replica provides a position to start from"))?;
        let listed = self.shared.list(place, Mysqld::Any, patience).await?;
        let has_it = |log: &&Listed| log.files.iter().any(|file| file.name == from.file);
        let log = listed.iter().find(has_it).ok_or_else(|| {
            refused(&format!(
                "file {} is missing, although the replicas have reached it",
                from.file
            ))
        })?;
        let dir = &log.dir;
        let reader = self.shared.reader(place, (dir, &[]), patience, told).await?;
        let read = read_copy(&reader, log, (known, from)).await;
        let (chain, found) = read.map_err(|fault| unreadable(&label, &fault))?;
        // Files of an earlier primary may be named alike, and hold what was given up with it.
        let strange = found.gtids.minus(&found.gtids.of_origins(&[uuid]));
        if !strange.is_empty() {
            return Err(refused(&format!("{dir} holds the log of another server: {strange}")));
        }
        Ok(DiskLog {
            pieces: pieces(dir, &chain, &found, None),
            purged: GtidSet::empty(),
            read_from: None,
            transactions: None,
            torn: torn(&chain, &found),
            only_here: found.gtids,
        })
    }
}

impl Logs for SshPort {
    type Ahead = Bringing;

    async fn read(
        &self,
        place: &Place,
        known: &Known,
        patience: Micros,
        told: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<DiskLog, PortError> {
        let label = session::label(target(place)?);
        if let Some(uuid) = &known.copy_of {
            return self.copied(place, (known, uuid), patience, told).await;
        }
        let (dir, chain) = find(&self.shared, place, Mysqld::Gone, patience, told).await?;
        let question = Question { dir, chain, known: known.clone() };
        let log = match self.shared.ask_node(place, &question, patience, told).await {
            Some(log) => log,
            None => {
                let files = (&*question.dir, &*question.chain.files);
                let reader = self.shared.reader(place, files, patience, told).await?;
                question.answer(&reader).await.map_err(|fault| unreadable(&label, &fault))?
            }
        };
        // It was read while nobody wrote.
        self.shared.list(place, Mysqld::Gone, patience).await?;
        Ok(log)
    }

    async fn carry(
        &self,
        order: &RescueOrder,
        ahead: Option<Bringing>,
        patience: Micros,
        told: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<Option<Brought<Bringing>>, NotBrought> {
        let is_asked_for = |it: &Bringing| it.pieces == order.rescue.pieces;
        let bringing = match ahead.filter(is_asked_for) {
            Some(bringing) => bringing,
            None => Bringing::begin(&self.shared, order.clone(), patience)?,
        };
        let Some(mut arrived) = bringing.arrive(told).await? else { return Ok(None) };
        let kept = arrived.kept.clone();
        let command = RemoteCommand::PutRescued {
            upload: arrived.upload.path.clone(),
            bytes: arrived.bytes,
            repeated: arrived.repeated,
            relay_log: order.relay_log.clone(),
            index: order.relay_index.clone(),
            kept: kept.clone(),
            family: order.family,
            has_one_channel: order.has_one_channel,
        };
        self.run(&order.to, order.token, &command, SystemClock.after(PUT))
            .await
            .map_err(NotBrought::at_host)?;
        arrived.upload.is_used = true;
        let next = (!order.next.is_empty()).then(|| carry::next(order));
        let ahead = next.map(|next| Bringing::begin(&self.shared, next, patience)).transpose()?;
        Ok(Some(Brought { kept, ahead }))
    }

    async fn discard(&self, order: &RescueOrder, deadline: Mono) -> Result<(), PortError> {
        let command = RemoteCommand::DropKept { prefix: Names::of(order)?.prefix };
        self.run(&order.to, order.token, &command, deadline).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use std::{
        fs,
        os::unix::{fs::PermissionsExt, process::CommandExt},
        process::Command,
    };

    use super::*;

    /// What a script prints for a login without privileges, where `data` has no log and `logs` has one.
    fn printed(change: &str, script: Script) -> String {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o777)).unwrap();
        let made = "mkdir data logs; echo x >logs/b.000007; echo $PWD/logs/b.000007 >logs/b.index";
        let script = format!("{made}; data_dir=$PWD/data; {change}\n{script}");
        let mut shell = Command::new("/bin/sh");
        if nix::unistd::geteuid().is_root() {
            shell.uid(65_534);
        }
        let output = shell.args(["-c", &script]).current_dir(&dir).output().unwrap();
        String::from_utf8(output.stdout).unwrap().replace(dir.path().to_str().unwrap(), "")
    }

    fn found(change: &str) -> Result<Vec<LogFile>, String> {
        let logs = listed("list", &printed(change, LIST)).map_err(|error| error.why)?;
        Ok(logs.iter().flat_map(|log| index::reconcile(&log.lines, &log.files).0.files).collect())
    }

    #[test]
    fn log_is_found_in_any_of_several_directories_and_whatever_its_index_is_called() {
        let file = Ok(vec![LogFile { name: "b.000007".into(), len: 2 }]);
        assert_eq!(found("log_bin=$PWD/none/,$PWD/logs/"), file);
        assert_eq!(found("log_bin=$PWD/logs/b"), file);
        assert_eq!(found("log_bin=$PWD/logs/b; mv logs/b.index other"), file);
        assert_eq!(found("log_bin=$PWD/logs/wrong"), Ok(Vec::new()));
    }

    #[test]
    fn directory_that_is_not_there_and_index_that_may_not_be_read_are_named() {
        for (change, why) in [
            ("rmdir data", "there is no directory /data"),
            ("log_bin=$PWD/none/b", "there is no directory /none, which log_bin names"),
            (
                "log_bin=$PWD/logs/b; chmod 0 logs/b.index",
                "/logs/b.index is not readable by the SSH user",
            ),
        ] {
            assert_eq!(found(change), Err(format!("list: {why}")));
        }
    }

    #[test]
    fn host_without_the_tools_of_a_rescue_says_so_beforehand() {
        assert!(printed("true", ROOM).trim().parse::<u64>().is_ok());
        let lacking = "the host lacks these programs of coreutils: chmod chown cksum cp dd ln mv sha256sum stat\n";
        assert_eq!(printed("PATH=$PWD", ROOM), lacking);
    }
}

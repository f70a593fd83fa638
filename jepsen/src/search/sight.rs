//! What the judge sees of a lab: the output of `conclave`, the rows, and the saved files.

use std::{collections::BTreeSet, fs, path::PathBuf, time::Duration};

use conclave_lab::now_us;
use conclave_search::{Act, Forecast, Reason, Report, Site, Status, Write};
use serde_json::Value;

use super::Servers;

const READ: Duration = Duration::from_secs(10);

fn list(value: &Value) -> impl Iterator<Item = &Value> + Clone {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

impl Servers<'_> {
    fn document(&self, arguments: &[&str]) -> Value {
        let output = self.group.cli("client", &[arguments, &["-o", "json"]].concat());
        output.ok().and_then(|it| serde_json::from_slice(&it.stdout).ok()).unwrap_or_default()
    }

    /// The rows of the tables whose engine passes this comparison.
    fn rows_where(&self, server: &str, engine: &str) -> Option<BTreeSet<u64>> {
        let host = self.host(server).ok()?;
        let tables = format!(
            "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'app' \
             AND TABLE_TYPE = 'BASE TABLE' AND TABLE_NAME <> 'bulk' AND ENGINE {engine}"
        );
        let tables = host.sql_within(READ, &tables).ok()?.concat();
        let selects: String =
            tables.iter().map(|table| format!("; SELECT id FROM app.`{table}`")).collect();
        let rows = host.sql_within(READ, &format!("DO 0{selects}")).ok()?;
        Some(rows.concat().iter().filter_map(|id| id.parse().ok()).collect())
    }
}

impl Site for Servers<'_> {
    fn perform(&mut self, act: Act, at: &str, named: &str) -> Result<(), String> {
        self.act(act, at, named).map_err(|error| format!("{act:?} at {at}: {error:#}"))
    }

    fn conclave(&mut self, arguments: &[&str]) -> Result<(), String> {
        let asks = ["failover", "switchover"].contains(&arguments[0]);
        self.command(&[arguments, if asks { &["--yes"] } else { &[] }].concat()).map(drop)
    }

    fn pass(&mut self, millis: u64) {
        std::thread::sleep(Duration::from_millis(millis));
    }

    fn now(&self) -> u64 {
        now_us()
    }

    fn status(&mut self) -> Option<Status> {
        let status = self.document(&["status", "app1"]);
        let cluster = status["clusters"].get(0).filter(|_| status["group"]["leader"].is_u64())?;
        self.primary = cluster["primary"].as_str()?.to_owned();
        let level = text(&cluster["protection"]["level"]);
        // The remedy of a dead primary is to run this command.
        let explained = if cluster["health"] == "critical" {
            self.document(&["explain", "app1"])
        } else {
            Value::Null
        };
        let refusals = list(&cluster["forecasts"]).flat_map(|it| list(&it["refusals"]));
        let reasons =
            list(&cluster["problems"]).chain(refusals).chain(list(&explained["refusals"]));
        let action = |it: &Value| conclave_search::Action {
            kind: text(&it["kind"]),
            when: text(&it["when"]),
            server: it["server"].as_str().map(Into::into),
            command: text(&it["command"]),
            args: list(&it["args"]).map(text).collect(),
        };
        let printed =
            list(&cluster["problems"]).chain(list(&cluster["notes"])).chain([&cluster["headline"]]);
        let printed =
            printed.chain(list(&cluster["forecasts"]).flat_map(|it| list(&it["refusals"])));
        let commands = printed.flat_map(|reason| {
            let commands = list(&reason["actions"]).filter(|it| it["is_command"] == true);
            commands.map(move |it| (text(&reason["code"]), action(it)))
        });
        let entries = list(&cluster["problems"]).filter(|it| it["is_consequence"] != true);
        let first = [&cluster["headline"]].into_iter().chain(entries).find(|it| it.is_object());
        let reason = |it: &Value| Reason {
            code: text(&it["code"]),
            server: it["server"].as_str().map(Into::into),
            sentence: text(&it["sentence"]),
            remedy: list(&it["actions"]).map(action).collect(),
        };
        let forecast = |it: &Value| Forecast {
            fails_over: it["to"].is_string(),
            may_lose: it["possible_loss"].is_string(),
            backlog_ms: it["catch_up_ms"].as_u64().unwrap_or(0),
        };
        Some(Status {
            primary: self.primary.clone(),
            is_protected: level == "full",
            is_sound: ["full", "checking", "partial"].contains(&&*level),
            forecasts: list(&cluster["forecasts"]).map(forecast).collect(),
            reasons: reasons.map(reason).collect(),
            remedy: first.into_iter().flat_map(|it| list(&it["actions"])).map(action).collect(),
            commands: commands.collect(),
            is_at_rest: cluster["problems"][0].is_null() && cluster["attempt"].is_null(),
            held: list(&cluster["servers"])
                .filter(|it| it["hold"].is_object())
                .map(|it| text(&it["name"]))
                .collect(),
            has_routine: cluster["routine"]["is_over"] == false,
        })
    }

    fn reports(&mut self) -> Vec<Report> {
        let newest =
            self.document(&["status", "app1"])["clusters"][0]["epoch"].as_u64().unwrap_or(0);
        let reports =
            (1..=newest).map(|epoch| self.document(&["report", &format!("app1-{epoch}")]));
        let report = |it: Value| {
            Some(Report {
                new_primary: it["new_primary"].as_str()?.into(),
                loss: text(&it["loss"]),
                denies_loss: it["is_loss_ruled_out"] == true,
                is_unexamined: it["loss_form"] == "not_examined",
                names_tail: it["loss_form"] == "lost",
            })
        };
        reports.filter_map(report).collect()
    }

    fn writes(&mut self) -> Vec<Write> {
        self.clients.writes()
    }

    fn has_written_since(&mut self, since: u64) -> bool {
        self.clients.has_written_since(since)
    }

    fn rows(&mut self, server: &str) -> Option<BTreeSet<u64>> {
        self.rows_where(server, "<> 'MEMORY'")
    }

    fn memory_rows(&mut self, server: &str) -> BTreeSet<u64> {
        self.rows_where(server, "= 'MEMORY'").unwrap_or_default()
    }

    fn is_running(&mut self, server: &str) -> bool {
        self.host(server).is_ok_and(|host| self.runs(&host))
    }

    /// A saved file spells each row out, or is a copy of a binary log.
    fn is_saved(&mut self, row: u64) -> bool {
        let entries =
            |dir: PathBuf| fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path());
        let folders =
            self.lab.servers().into_iter().flat_map(|host| entries(host.srv().join("data.extra")));
        let forms = [
            format!("@1={row}\n").into_bytes(),
            format!("({row}").into_bytes(),
            row.to_le_bytes().to_vec(),
        ];
        let mut files = folders.flat_map(entries).filter_map(|file| fs::read(file).ok());
        files.any(|bytes| forms.iter().any(|form| bytes.windows(form.len()).any(|it| it == form)))
    }
}

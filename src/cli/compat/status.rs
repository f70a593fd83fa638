//! `masterha_check_status`: how is an application?

use std::path::{Path, PathBuf};

use super::{
    faces::Faces,
    health::{self, Health, StatusFile},
    options::Given,
    site::{self, Site},
};
use crate::cli::{Done, Failure, reach::Managers};

/// Where MHA looks for the file of an application that is named only.
const CONF_DIR: &str = "/usr/local/masterha/conf";
/// Where daemontools has the services.
const SERVICES: &str = "/service";

/// An application that is asked about.
pub(super) struct Subject {
    pub app: String,
    /// Its cluster's name.
    pub cluster: String,
    /// Where its status file is.
    pub dir: PathBuf,
    /// Where its manager logs; empty: on a screen.
    pub log: String,
    pub group: Option<Managers>,
    /// Its file was read.
    pub site: Option<Site>,
}

impl Subject {
    /// One that is named, and has its status file there.
    fn named(app: &str, dir: PathBuf, log: String) -> Result<Self, Failure> {
        let (app, group) = (app.to_owned(), site::group(&[])?);
        Ok(Self { cluster: app.clone(), app, dir, log, group, site: None })
    }

    fn of_site(mut site: Site, given: &Given) -> Self {
        let log = site.journal(given).file().map(|file| file.display().to_string());
        Self {
            app: site.name().to_owned(),
            cluster: site.cluster.clone(),
            dir: site.workdir.clone(),
            log: log.unwrap_or_default(),
            group: site.group.take(),
            site: Some(site),
        }
    }

    /// The one that the options name.
    pub(super) fn of(given: &Given) -> Result<Self, Failure> {
        match (given.text("conf"), given.text("app"), given.text("status_dir")) {
            (None, Some(app), Some(dir)) => {
                Self::named(app, dir.into(), given.text("log_output").unwrap_or_default().into())
            }
            (None, Some(app), None) => Self::of_app(app, given),
            (Some(_), _, _) | (None, None, _) => Ok(Self::of_site(Site::of(given)?, given)),
        }
    }

    fn of_app(app: &str, given: &Given) -> Result<Self, Failure> {
        let conf = Path::new(CONF_DIR).join(format!("{app}.cnf"));
        Ok(Self::of_site(Site::load(&conf, given)?, given))
    }

    /// One of those that daemontools looks after.
    fn of_service(app: &str, given: &Given) -> Result<Self, Failure> {
        let Some(base) = given.text("basedir") else { return Self::of_app(app, given) };
        let log = given.text("baselog").map(|base| format!("{base}/{app}/{app}.log"));
        Self::named(app, Path::new(base).join(app), log.unwrap_or_default())
    }

    /// By the group; where that does not know it, by this host's file.
    pub(super) async fn health(&self, ping_limit: u64) -> Result<Health, Failure> {
        if let Some(managers) = &self.group {
            let status = site::status(managers).await?;
            let cluster = site::cluster(&status, &self.cluster);
            if cluster.is_some() || !self.is_watched_here()? {
                let master = cluster.and_then(|cluster| {
                    let name = cluster.primary.as_deref()?;
                    let application = self.site.as_ref().map(|site| &site.application);
                    Some(application.map_or_else(
                        || name.to_owned(),
                        |application| Faces { application, cluster }.host(name),
                    ))
                });
                return Ok(health::of_group(&status, &self.cluster, master.unwrap_or_default()));
            }
        }
        let entry = self.entry()?;
        let processes =
            entry.as_ref().map_or((false, Vec::new()), |entry| health::processes(entry.pid));
        Ok(health::of_file(entry, processes, ping_limit, self.log.clone()))
    }

    /// What the manager on this host wrote.
    pub(super) fn entry(&self) -> Result<Option<health::Entry>, Failure> {
        let file = StatusFile::of(&self.dir, &self.app);
        let wrong = |error| Failure::refused(format!("read {}: {error}", file.path().display()));
        Ok(file.read().map_err(wrong)?.filter(|entry| !entry.is_of_another()))
    }

    fn is_watched_here(&self) -> Result<bool, Failure> {
        Ok(self.entry()?.is_some_and(|entry| health::processes(entry.pid).0))
    }
}

pub(super) async fn run(given: &Given) -> Done {
    each(given, async |subject| {
        let health = subject.health(given.number("ping_limit", 10)).await?;
        println!("{}", crate::api::text::safe_lines(&health.text(&subject.app)));
        Ok(health.state.code())
    })
    .await
}

/// Does it with the application that the options name, or with `--all` to each that daemontools looks
/// after: then the exit code is 1 if any other than 0 came of one.
pub(super) async fn each(given: &Given, act: impl AsyncFn(&Subject) -> Done) -> Done {
    if !given.has("all") {
        return act(&Subject::of(given)?).await;
    }
    let mut is_well = true;
    for app in services(Path::new(SERVICES))? {
        let ended = match Subject::of_service(&app, given) {
            Ok(subject) => act(&subject).await,
            Err(failure) => Err(failure),
        };
        if let Err(failure) = &ended {
            println!("{app}: {}", crate::api::text::safe_lines(&failure.text));
        }
        is_well &= matches!(ended, Ok(0));
    }
    Ok(u8::from(!is_well))
}

/// The applications that daemontools looks after.
fn services(dir: &Path) -> Result<Vec<String>, Failure> {
    let wrong = |error| Failure::refused(format!("list {}: {error}", dir.display()));
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(wrong)? {
        let name = entry.map_err(wrong)?.file_name().to_string_lossy().into_owned();
        found.extend(name.strip_prefix("masterha_").map(str::to_owned));
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::compat::{Name, manual::Manual, options};

    #[test]
    fn services_of_daemontools_are_found_with_their_files_below_the_bases() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["masterha_app2", "masterha_app1", "other"] {
            std::fs::create_dir(dir.path().join(name)).unwrap();
        }
        assert_eq!(services(dir.path()).unwrap(), ["app1", "app2"]);
        let args = ["--all", "--basedir=/var/mha", "--baselog=/var/log"].map(str::to_owned);
        let given = options::parse(&Manual::of(Name::Stop).unwrap().options, &args).unwrap();
        let subject = Subject::of_service("app1", &given).unwrap();
        assert_eq!(subject.dir, Path::new("/var/mha/app1"));
        assert_eq!(subject.log, "/var/log/app1/app1.log");
    }
}

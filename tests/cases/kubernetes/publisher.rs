//! The adapter against a real API server, as the service account of `deploy/kubernetes`. No MySQL server runs.

use std::{collections::BTreeSet, fs, net::Ipv4Addr, path::PathBuf, sync::Arc};

use conclave::{
    adapters::{publisher::PublisherPort, secrets::Secrets},
    clock::SystemClock,
    config::cluster,
};
use conclave_core::{
    model::{
        Comparison, Epoch, Listed, Listing, PublishError, PublishOrder, PublisherFault, Reading,
        Stamp, Term, Token,
    },
    ports::Destinations,
    step::publish::repair,
};
use conclave_lab::{Lab, LabSpec, kubernetes::Kubernetes};
use serde_json::Value;

use super::deployed;
use crate::cases::stand::SOON;

const ACCOUNT: &str = "system:serviceaccount:mysql:conclave";
const SETTLED: Comparison = Comparison { difference: None, error: None };

/// The control plane with the pods `mysql-0` to `mysql-2`.
struct Scene {
    api: Kubernetes,
    token_file: PathBuf,
}

/// The adapters of one manager, and the order that it has as the leader of an epoch.
struct Leader(PublisherPort, PublishOrder);

impl Scene {
    fn new(lab: &Lab) -> Self {
        let scene =
            Self { api: Kubernetes::start(lab).unwrap(), token_file: lab.root().join("token") };
        scene.apply("rbac.yaml");
        scene.apply("services.yaml");
        (0..3).for_each(|number| scene.create(number));
        scene.renew_token();
        scene
    }

    fn apply(&self, file: &str) {
        self.api.kubectl(&format!("apply -f {}", deployed(file).display())).unwrap();
    }

    fn create(&self, number: u8) {
        let ip = Ipv4Addr::new(10, 77, 8, number + 1);
        self.api.create_pod(&format!("mysql-{number}"), ip).unwrap();
    }

    fn recreate(&self, number: u8) {
        self.api.delete_pod(&format!("mysql-{number}")).unwrap();
        self.create(number);
    }

    fn renew_token(&self) {
        fs::write(&self.token_file, self.api.kubectl("create token conclave").unwrap()).unwrap();
    }

    fn leader(&self, epoch: u64, primary: u8, readers: &[u8]) -> Leader {
        let (token, ca) = (self.token_file.display(), self.api.ca_file());
        let secrets =
            format!("[publisher.kubernetes]\ntoken_file = '{token}'\nca_file = '{}'", ca.display());
        let file = fs::read_to_string(deployed("app1.toml")).unwrap();
        let file = file.replace("https://kubernetes.default.svc", &self.api.address());
        let file = file.replace("[policy]", "deadline_ms = 10000\n[policy]");
        let definition = cluster::parse("app1.toml", &file).unwrap();
        let destination = definition.destinations().next().unwrap();
        assert_eq!(destination.publisher.addresses, [self.api.address()]);
        let listed = |number: &u8| Listed {
            name: (*format!("mysql-{number}")).into(),
            host: "h".into(),
            port: 1,
        };
        let (primary, readers) = (listed(&primary), readers.iter().map(listed).collect());
        let order = PublishOrder {
            cluster: definition.name,
            destination,
            listing: Listing { primary, readers, is_draining: false },
            token: Token { epoch: Epoch(epoch), term: Term(epoch), seq: 1 },
        };
        Leader(PublisherPort::new(Arc::new(Secrets::of_text(&secrets.into()).unwrap())), order)
    }

    /// The pods with a label, separated by spaces.
    fn labelled(&self, role: &str) -> String {
        let ask =
            format!("get pods -l conclave/{role}=app1 -o jsonpath={{.items[*].metadata.name}}");
        self.api.kubectl(&ask).unwrap()
    }

    fn may(&self, action: &str) -> bool {
        self.api.succeeds(&format!("auth can-i {action} --as {ACCOUNT}"))
    }

    /// The pods with the writer's label after each change of a pod since that version.
    fn history(&self, version: &str) -> Vec<BTreeSet<String>> {
        let watch = format!("pods?watch=1&resourceVersion={version}&timeoutSeconds=3");
        let events = self.api.kubectl(&format!("get --raw /api/v1/namespaces/mysql/{watch}"));
        let mut writers = BTreeSet::new();
        let replay = |line: &str| {
            let event: Value = serde_json::from_str(line).unwrap();
            let pod = &event["object"]["metadata"];
            let name = pod["name"].as_str().unwrap_or_else(|| panic!("{event}")).to_owned();
            match event["type"] != "DELETED" && pod["labels"]["conclave/writer"] == "app1" {
                true => writers.insert(name),
                false => writers.remove(&name),
            };
            writers.clone()
        };
        events.unwrap().lines().map(replay).collect()
    }
}

impl Leader {
    async fn compare(&self) -> Comparison {
        repair((&self.0, &SystemClock), &self.1, async { true }).await.unwrap()
    }

    async fn fault(&self) -> Option<PublisherFault> {
        self.compare().await.error.inspect(|error| eprintln!("{error}")).map(|error| error.fault)
    }

    async fn read(&self) -> Reading {
        self.0.read(&self.1, SystemClock.after(SOON)).await.unwrap()
    }

    async fn write(&self, reading: &Reading) -> Result<(), PublishError> {
        let stamp = Stamp { cluster: self.1.cluster.clone(), token: self.1.token, write: 1000 };
        self.0.write(&self.1, reading, &stamp, SystemClock.after(SOON)).await
    }
}

fn play(test: impl AsyncFnOnce(&Scene) + Send) {
    let spec = LabSpec { servers: 1, managers: 0, start_mysqld: false, ..LabSpec::default() };
    let lab = Lab::up(spec).unwrap();
    let scene = Scene::new(&lab);
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    lab.host("client").unwrap().within(|| runtime().block_on(test(&scene))).unwrap();
}

#[test]
fn former_leader_labels_no_pod_and_two_pods_never_have_the_writers_label() {
    play(async |scene| {
        let version = scene.api.get("pod mysql-2").unwrap()["metadata"]["resourceVersion"].take();
        let conflict = Err(PublishError::conflict());

        // The old primary needs no change of its labels, and has no epoch record.
        let old = scene.leader(1, 0, &[2]);
        let stale = old.read().await;
        assert_eq!(scene.leader(2, 1, &[2]).fault().await, None);
        assert_eq!(old.write(&stale).await, conflict);
        assert_eq!(old.fault().await, Some(PublisherFault::Superseded));

        // The old leader has only its primary's new pod left to label.
        scene.recreate(1);
        let old = scene.leader(2, 1, &[2]);
        let stale = old.read().await;
        assert_eq!(scene.leader(3, 0, &[2]).fault().await, None);
        assert_eq!(old.write(&stale).await, conflict);

        // That pod is missing while the new leader writes, and then returns.
        scene.recreate(0);
        let old = scene.leader(3, 0, &[2]);
        let stale = old.read().await;
        scene.api.delete_pod("mysql-0").unwrap();
        assert_eq!(scene.leader(4, 1, &[2]).fault().await, None);
        scene.create(0);
        assert_eq!(old.write(&stale).await, conflict);
        assert_eq!(scene.labelled("writer"), "mysql-1");

        // The old leader's write arrives between the new leader's read and write.
        let (old, new) = (scene.leader(5, 0, &[2]), scene.leader(6, 2, &[1]));
        let (stale, reading) = (old.read().await, new.read().await);
        assert_eq!(old.write(&stale).await, Ok(()));
        assert_eq!(new.write(&reading).await, conflict);
        assert_eq!((new.fault().await, &*scene.labelled("writer")), (None, "mysql-2"));

        // Both write at the same time.
        for round in 0..6 {
            let old = scene.leader(7 + 2 * u64::from(round), round % 3, &[0, 1, 2]);
            let new = scene.leader(8 + 2 * u64::from(round), (round + 1) % 3, &[0, 1, 2]);
            let (stale, reading) = (old.read().await, new.read().await);
            let results = tokio::join!(old.write(&stale), new.write(&reading));
            assert!(results.0 == conflict || results.1 == conflict, "{results:?}");
            assert_eq!(new.fault().await, None);
        }

        let history = scene.history(version.as_str().unwrap());
        assert!(history.iter().all(|writers| writers.len() <= 1), "{history:?}");
        assert_eq!(history.last(), Some(&["mysql-0".to_owned()].into()));
    });
}

#[test]
fn services_follow_through_lost_pods_and_new_tokens_with_no_more_rights_than_needed() {
    play(async |scene| {
        let first = scene.leader(1, 0, &[1, 2]);
        assert_eq!(first.compare().await, SETTLED);
        scene.api.wait_service("app1-writer", &["mysql-0"]);
        scene.api.wait_service("app1-reader", &["mysql-1", "mysql-2"]);
        let idle = repair((&first.0, &SystemClock), &first.1, async { panic!("no write is due") });
        assert_eq!(idle.await, Some(SETTLED));

        // A new pod is no drift.
        scene.recreate(0);
        assert_eq!((first.compare().await, &*scene.labelled("writer")), (SETTLED, "mysql-0"));
        scene.api.kubectl("label pod mysql-2 conclave/writer=app1").unwrap();
        let Comparison { difference, error } = first.compare().await;
        assert_eq!((difference.unwrap().contains("pod mysql-2"), error), (true, None));
        assert_eq!(scene.labelled("writer"), "mysql-0");

        // A removed server loses its label.
        let mut alone = scene.leader(2, 0, &[0]);
        alone.1.destination.servers.pop();
        assert_eq!((alone.fault().await, &*scene.labelled("reader")), (None, "mysql-0"));

        // A reader without a pod is reported, and the writer's label moves all the same.
        scene.api.delete_pod("mysql-2").unwrap();
        let leader = scene.leader(3, 1, &[2]);
        let why =
            "namespace mysql has no pod named mysql-2; each server must have the name of its pod";
        assert_eq!(leader.compare().await.error, Some(PublisherFault::Failed.because(why)));
        scene.api.wait_service("app1-writer", &["mysql-1"]);
        // A primary without a pod is reported, and its predecessor loses the label.
        let leader = scene.leader(4, 2, &[0]);
        assert_eq!(leader.compare().await.error, Some(PublisherFault::Failed.because(why)));
        assert_eq!(scene.labelled("writer"), "");
        scene.create(2);
        let leader = scene.leader(5, 1, &[2]);
        assert_eq!(leader.fault().await, None);

        for token in ["", "expired"] {
            fs::write(&scene.token_file, token).unwrap();
            assert_eq!(leader.fault().await, Some(PublisherFault::Denied));
        }
        scene.renew_token();
        assert_eq!(leader.compare().await, SETTLED);
        let mut foreign = scene.leader(6, 0, &[0]);
        foreign.1.cluster = "app2".into();
        assert_eq!(foreign.fault().await, Some(PublisherFault::Superseded));

        rights_are_tight(scene).await;
    });
}

/// It begins with `mysql-1` as the primary.
async fn rights_are_tight(scene: &Scene) {
    let listed = scene.api.kubectl(&format!("auth can-i --list --no-headers --as {ACCOUNT}"));
    let listed = listed.unwrap();
    // Every account may review its own rights, and read the discovery URLs.
    let own =
        listed.lines().filter(|line| !line.starts_with(' ') && !line.starts_with("selfsubject"));
    let own: Vec<String> =
        own.map(|line| Vec::from_iter(line.split_whitespace()).join(" ")).collect();
    let patch = |number: u8| format!("pods [] [mysql-{number}] [patch]");
    assert_eq!(own, ["pods [] [] [list]".to_owned(), patch(0), patch(1), patch(2)]);
    assert!(!scene.may("list pods -n default") && !scene.may("patch pods/conclave-0"));

    // The old primary keeps its label, so the new one must not get it.
    let leader = scene.leader(7, 0, &[2]);
    let remove = |path: &str, action: &str| {
        let patch = format!(r#"[{{"op":"remove","path":"/rules/{path}"}}]"#);
        scene.api.kubectl(&format!("patch role conclave --type=json -p {patch}")).unwrap();
        scene.api.wait("the right to end", || !scene.may(action));
    };
    remove("1/resourceNames/1", "patch pods/mysql-1");
    let error = leader.compare().await.error.unwrap();
    assert_eq!(error.fault, PublisherFault::Denied);
    assert!(error.why.contains("pods \"mysql-1\" is forbidden"), "{error}");
    assert_eq!(scene.labelled("writer"), "mysql-1");
    remove("0", "list pods");
    let read = leader.0.read(&leader.1, SystemClock.after(SOON)).await;
    assert_eq!(read.map_err(|error| error.fault), Err(PublisherFault::Denied));
    scene.apply("rbac.yaml");
    scene.api.wait("the rights to return", || scene.may("list pods"));
    assert_eq!((leader.fault().await, &*scene.labelled("writer")), (None, "mysql-0"));
}

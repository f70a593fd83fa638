//! The directory of a released witness opens with all its transactions.

use std::fs;

use conclave_core::model::WitnessDuty;
use serde_json::Value;

use crate::store::Store;

#[path = "../../golden.rs"]
mod golden;

#[test]
fn copy_of_6dd8e95_opens_whole_and_gains_only_a_version_and_a_checksum() {
    let data = golden::unpack("released/6dd8e95/witness.tar.gz");
    let dir = data.path().join("witness/app1");
    let record = || fs::read_to_string(dir.join("copy.json")).unwrap();
    let released: Value = serde_json::from_str(&record()).unwrap();
    let executed = fs::read_to_string(golden::path("released/6dd8e95/gtid_executed")).unwrap();

    let mut store = Store::open(&dir).unwrap();
    assert_eq!(store.received, executed.trim().parse().unwrap());
    assert_ne!(store.received, store.holding().purged);
    assert_eq!(store.duty(), WitnessDuty::Acknowledge);

    store.change(|_| {}).unwrap();
    golden::check("witness_copy_v2.json", &record());
    let mut written: Value = serde_json::from_str(&record()).unwrap();
    written.as_object_mut().unwrap().retain(|key, _| key != "checksum" && key != "version");
    assert_eq!(written, released);
    assert_eq!(Store::open(&dir).unwrap().holding(), store.holding());
}

#[test]
fn copy_of_each_later_release_opens_whole_and_is_written_back_unchanged() {
    ["a6fe361", "3d66bb3", "4472b27a"].into_iter().for_each(opens_whole);
}

fn opens_whole(commit: &str) {
    let data = golden::unpack(&format!("released/{commit}/witness.tar.gz"));
    let dir = data.path().join("witness/app1");
    let record = || fs::read_to_string(dir.join("copy.json")).unwrap();
    let released = record();
    let executed =
        fs::read_to_string(golden::path(&format!("released/{commit}/gtid_executed"))).unwrap();

    let mut store = Store::open(&dir).unwrap();
    assert_eq!(store.received, executed.trim().parse().unwrap());
    assert_eq!(store.duty(), WitnessDuty::Acknowledge);
    store.change(|_| {}).unwrap();
    assert_eq!(record(), released);
}

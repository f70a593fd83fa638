//! The settings in the schema `mysql` that replication carries. They count as definitions, because they hold no rows of an
//! application, and each host may have loaded them by itself.

use conclave_core::model::comparison::{Object, ObjectKind};

/// `time_zone` stands for all tables of the time zones.
pub(super) fn objects(is_mariadb: bool) -> impl Iterator<Item = Object> {
    let costs = ["server_cost", "engine_cost"].into_iter().filter(move |_| !is_mariadb);
    ["time_zone", "func"].into_iter().chain(costs).map(|name| Object {
        schema: Object::SETTINGS.into(),
        name: name.into(),
        kind: ObjectKind::Table,
    })
}

/// Each load numbers the time zones anew, and each installation has the default costs of its release.
pub(super) fn parts(name: &str) -> Vec<String> {
    let sum = |columns: &str, table: &str| {
        format!(
            "LEFT JOIN (SELECT Time_zone_id, SUM(CRC32(CONCAT_WS(',', {columns}))) total FROM mysql.time_zone_{table} \
             GROUP BY Time_zone_id) {table}s USING (Time_zone_id)"
        )
    };
    match name {
        "time_zone" => vec![
            format!(
                "'time zone', Name, Use_leap_seconds, transitions.total, transition_types.total FROM mysql.time_zone_name \
                 LEFT JOIN mysql.time_zone USING (Time_zone_id) {} {}",
                sum("Transition_time, Transition_type_id", "transition"),
                sum("Transition_type_id, `Offset`, Is_DST, Abbreviation", "transition_type"),
            ),
            "'leap second', Transition_time, Correction FROM mysql.time_zone_leap_second".into(),
        ],
        "func" => vec!["'function', name, ret, dl, type FROM mysql.func".into()],
        "server_cost" => vec![
            "'cost', cost_name, cost_value FROM mysql.server_cost WHERE cost_value IS NOT NULL".into(),
        ],
        _ => vec![
            "'cost', cost_name, engine_name, device_type, cost_value FROM mysql.engine_cost WHERE cost_value IS NOT NULL"
                .into(),
        ],
    }
}

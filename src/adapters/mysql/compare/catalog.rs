//! Lists a server's objects, and reads their definitions. `SHOW CREATE` prints one definition in several ways, for example after a
//! dump, so the definitions come from `information_schema`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use conclave_core::model::comparison::{Object, ObjectKind, Scope};

use super::{Key, Layout, Probe, Reader, Trouble, number, own_schema, text, zoned};
use crate::adapters::mysql::dialect::quote;

pub(crate) type Listed = BTreeMap<Object, Storage>;

/// The rows of an object on one server.
#[derive(Clone, Debug, Default)]
pub(crate) struct Storage {
    pub bytes: u64,
    /// InnoDB's ids of the table or its partitions, or else its time of creation.
    pub identity: BTreeSet<String>,
}

impl Storage {
    /// Whether no other table has taken the name. A table stays the same while it keeps one of its partitions.
    pub(crate) fn is_still(&self, earlier: &Self) -> bool {
        self.identity == earlier.identity || !self.identity.is_disjoint(&earlier.identity)
    }
}

/// A server with very many tables opens each one for its size.
const LISTING: Duration = Duration::from_secs(600);

/// The server's own schemas, and that of the managers.
const OWN_SCHEMAS: &str =
    "'mysql', 'sys', 'information_schema', 'performance_schema', 'conclave', '#mysql50#lost+found'";

/// Each installation makes these accounts for its own host.
const OWN_ACCOUNTS: &str = "Host IN ('localhost', '127.0.0.1', '::1') AND User IN \
    ('', 'root', 'mysql', 'debian-sys-maint', 'healthcheck', 'mariadb.sys', 'mysql.sys', 'mysql.session', 'mysql.infoschema')";

/// The columns of the grant tables that a dump changes, and those that need a reading of their own.
pub(super) const VOLATILE: [&str; 6] = [
    "Timestamp",
    "Grantor",
    "password_last_changed",
    "account_locked",
    "authentication_string",
    "User_attributes",
];

/// One password has a different hash on each server on which it was set.
const SALTED: &str = "plugin IN ('caching_sha2_password', 'sha256_password', 'parsec')";

/// The meaning of a key of a definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// A server has this key if it has the object.
    Head,
    Column,
    /// A salted hash.
    Password,
    /// The twin of a time in UTC.
    LocalTime,
    Other,
}

impl Part {
    pub(crate) fn of(key: &Key) -> Self {
        match key.first().map(String::as_str) {
            Some("options") => Self::Head,
            Some("column") => Self::Column,
            Some("password") => Self::Password,
            Some(kind) if zoned::is_local(kind) => Self::LocalTime,
            _ => Self::Other,
        }
    }
}

/// MySQL 8.0.28 has renamed a character set, and 8.0.30 its collations.
fn portable(column: &str) -> String {
    format!("REPLACE({column}, 'utf8mb3', 'utf8')")
}

impl Reader {
    pub(crate) async fn objects(&mut self, scope: &Scope) -> Result<Listed, Trouble> {
        let within = |column: &str| match &scope.schema {
            Some(schema) => {
                format!("{column} = {} AND {column} NOT IN ({OWN_SCHEMAS})", quote(schema))
            }
            None => format!("{column} NOT IN ({OWN_SCHEMAS})"),
        };
        let table = scope
            .table
            .as_ref()
            .map(|it| format!(" AND table_name = {}", quote(it)))
            .unwrap_or_default();
        let innodb = if self.is_mariadb() { "innodb_sys_tables" } else { "innodb_tables" };
        let ids = self
            .run_within(&format!("SELECT name, table_id FROM information_schema.{innodb}"), LISTING)
            .await?;
        let mut identities: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for row in ids.iter().flatten() {
            let table = text(row, 0).split('#').next().unwrap_or_default().to_owned();
            identities.entry(table).or_default().insert(text(row, 1));
        }
        let sql = format!(
            "SELECT schema_name, '' FROM information_schema.schemata WHERE {}; \
             SELECT table_schema, table_name, data_length, create_time FROM information_schema.tables \
                WHERE {1}{table} AND table_type NOT IN ('VIEW', 'TEMPORARY'); \
             SELECT table_schema, table_name FROM information_schema.views WHERE {1}{table}; \
             SELECT routine_schema, routine_name FROM information_schema.routines WHERE {2}; \
             SELECT event_schema, event_name FROM information_schema.events WHERE {3}",
            within("schema_name"),
            within("table_schema"),
            within("routine_schema"),
            within("event_schema"),
        );
        let kinds = [
            ObjectKind::Schema,
            ObjectKind::Table,
            ObjectKind::View,
            ObjectKind::Routine,
            ObjectKind::Event,
        ];
        let mut all = Listed::from([(Object::FIRST, Storage::default())]);
        for (kind, rows) in kinds.into_iter().zip(self.run_within(&sql, LISTING).await?) {
            all.extend(rows.iter().map(|it| {
                let (schema, name) = (text(it, 0), text(it, 1));
                let identity = identities
                    .remove(&format!("{schema}/{name}"))
                    .unwrap_or_else(|| [text(it, 3)].into());
                (Object { schema, name, kind }, Storage { bytes: number(it, 2), identity })
            }));
        }
        all.extend(own_schema::objects(self.is_mariadb()).map(|it| (it, Storage::default())));
        all.retain(|it, _| scope.has(it));
        Ok(all)
    }

    /// The parts of an object's definition. The managers may have locked the `replication_accounts` on single servers.
    pub(crate) fn definition(
        &self,
        (object, layout): (&Object, Option<&Layout>),
        replication_accounts: &[String],
    ) -> Probe {
        let (schema, name) = (quote(&object.schema), quote(&object.name));
        let of_mariadb = |column| if self.is_mariadb() { column } else { "NULL" };
        let statements = match object.kind {
            ObjectKind::Accounts => self.accounts(replication_accounts),
            ObjectKind::Table if !object.has_rows() => own_schema::parts(&object.name),
            ObjectKind::Table => self.table_parts(&schema, &name),
            ObjectKind::Schema => vec![format!(
                "'options', '', {}, {} FROM information_schema.schemata WHERE schema_name = {schema}",
                portable("default_collation_name"),
                of_mariadb("schema_comment"),
            )],
            ObjectKind::View => vec![format!(
                "'options', '', {} AS as_expression, check_option, security_type, definer, {} FROM information_schema.views \
                 WHERE table_schema = {schema} AND table_name = {name}",
                portable("view_definition"),
                of_mariadb("algorithm"),
            )],
            ObjectKind::Routine => vec![
                format!(
                    "'options', '', routine_type, security_type, definer, is_deterministic, sql_data_access, routine_comment \
                     FROM information_schema.routines WHERE routine_schema = {schema} AND routine_name = {name}"
                ),
                format!(
                    "'body', '', routine_type, routine_definition AS as_program, sql_mode AS as_modes \
                     FROM information_schema.routines WHERE routine_schema = {schema} AND routine_name = {name}"
                ),
                format!(
                    "'parameters', '', routine_type, ordinal_position, parameter_mode, parameter_name, {} \
                     FROM information_schema.parameters WHERE specific_schema = {schema} AND specific_name = {name}",
                    typed("dtd_identifier")
                ),
            ],
            // A replica shows each event as disabled, and keeps one that has run its last time.
            ObjectKind::Event => {
                let from = format!(
                    "FROM information_schema.events WHERE event_schema = {schema} AND event_name = {name}"
                );
                let options = format!(
                    "'options', '', event_definition AS as_program, sql_mode AS as_modes, interval_value, interval_field, \
                     on_completion, definer, event_comment {from}"
                );
                [options].into_iter().chain(zoned::of_event(&from)).collect()
            }
        };
        let mut sql = format!("SELECT {}", statements.join("; SELECT "));
        if layout.is_some_and(|it| it.has_zoned_default) {
            let of_table = format!("table_schema = {schema} AND table_name = {name}");
            let defaults =
                zoned::of_table((&object.schema, &object.name), &of_table, self.is_mariadb());
            sql = format!("{sql}; {defaults}");
        }
        Probe { sql, width: 2, is_streamed: false }
    }

    fn table_parts(&self, schema: &str, name: &str) -> Vec<String> {
        let of_table = format!("table_schema = {schema} AND table_name = {name}");
        let of_constraint = format!("constraint_schema = {schema} AND table_name = {name}");
        let (index, checks) = match self.is_mariadb() {
            true => ("ignored".to_owned(), "information_schema.check_constraints"),
            false => (
                format!("is_visible /*!80013 , {} AS as_expression */", portable("expression")),
                "information_schema.table_constraints JOIN information_schema.check_constraints \
                 USING (constraint_schema, constraint_name)",
            ),
        };
        let (srid, enforced) =
            if self.is_mariadb() { ("NULL", "NULL") } else { ("srs_id", "enforced") };
        let default = format!(
            "IF({}, 'literal', CONCAT(ISNULL(column_default), ' ', IFNULL(column_default, '')))",
            zoned::IS_LITERAL
        );
        let mut all = vec![
            format!(
                "'options', '', table_type, engine, table_comment, {} FROM information_schema.tables WHERE {of_table} AND table_type <> 'VIEW'",
                portable("table_collation")
            ),
            format!(
                "'column', column_name, ordinal_position, {}, {srid}, is_nullable, {} AS as_expression, extra, {}, {} AS as_expression \
                 FROM information_schema.columns WHERE {of_table}",
                typed("column_type"),
                portable(&default),
                portable("collation_name"),
                portable("generation_expression"),
            ),
            format!(
                "'comment of', column_name, column_comment FROM information_schema.columns WHERE {of_table} AND column_comment <> ''"
            ),
            format!(
                "'index', index_name, seq_in_index, column_name, non_unique, sub_part, index_type, collation, index_comment, {index} \
                 FROM information_schema.statistics WHERE {of_table}"
            ),
            format!(
                "'partition', partition_name, subpartition_name, partition_method, partition_expression, partition_description, \
                 subpartition_method, subpartition_expression, partition_comment FROM information_schema.partitions WHERE {of_table} AND partition_name IS NOT NULL"
            ),
            format!(
                "'foreign key', constraint_name, ordinal_position, column_name, referenced_table_schema, referenced_table_name, \
                 referenced_column_name FROM information_schema.key_column_usage WHERE {of_table} AND referenced_table_name IS NOT NULL"
            ),
            // InnoDB treats the two rules alike, and a copy of a table may change one into the other.
            format!(
                "'foreign key', constraint_name, REPLACE(update_rule, 'NO ACTION', 'RESTRICT'), REPLACE(delete_rule, 'NO ACTION', 'RESTRICT') \
                 FROM information_schema.referential_constraints WHERE {of_constraint}"
            ),
            format!(
                "'trigger', trigger_name, event_manipulation, action_timing, action_order, action_statement AS as_program, definer, \
                 sql_mode AS as_modes FROM information_schema.triggers WHERE event_object_schema = {schema} AND event_object_table = {name}"
            ),
        ];
        let check = format!(
            "'check', constraint_name, {enforced}, {} AS as_expression FROM {checks} WHERE {of_constraint}",
            portable("check_clause")
        );
        all.extend((self.wire.version() >= (8, 0, 16)).then_some(check));
        all
    }

    fn accounts(&self, replication_accounts: &[String]) -> Vec<String> {
        let locked = replication_accounts
            .iter()
            .map(|it| quote(it))
            .chain(["''".into()])
            .collect::<Vec<_>>()
            .join(", ");
        let (own, tables): (_, &[&str]) = match self.is_mariadb() {
            true => (
                format!(
                    "JSON_VALUE(Priv, '$.access'), User IN ({locked}) OR JSON_EXTRACT(Priv, '$.account_locked') <=> 'true' \
                     FROM mysql.global_priv"
                ),
                &["roles_mapping"],
            ),
            false => (
                format!(
                    "User IN ({locked}) OR account_locked = 'Y' \
 /*!80014 , IFNULL(JSON_REMOVE(User_attributes, '$.additional_password'), '{{}}') */ FROM mysql.user"
                ),
                &["global_grants", "default_roles"],
            ),
        };
        let select = |rest: String| {
            format!("'account', CONCAT(User, '@', Host), {rest} WHERE NOT ({OWN_ACCOUNTS})")
        };
        let whole = |table: &&str| select(format!("'{table}', it.* FROM mysql.{table} it"));
        let mut all: Vec<String> = ["user", "db", "tables_priv", "columns_priv", "procs_priv"]
            .iter()
            .chain(tables)
            .map(whole)
            .collect();
        all.extend([select(own), whole(&"proxies_priv") + " AND User <> 'root'"]);
        all.push(select(format!("IF({SALTED}, authentication_string = '', SHA2(authentication_string, 256)) FROM mysql.user")));
        all.push(format!("'password', CONCAT(User, '@', Host), SHA2(authentication_string, 256) FROM mysql.user WHERE {SALTED} AND NOT ({OWN_ACCOUNTS})"));
        let roles = "'account', CONCAT(TO_USER, '@', TO_HOST), it.* FROM mysql.role_edges it";
        all.extend((!self.is_mariadb()).then(|| roles.into()));
        all
    }
}

/// A type without the display width, which only tables from before MySQL 8.0.19 show.
fn typed(column: &str) -> String {
    format!(
        "IF(data_type LIKE '%int' OR data_type = 'year', CONCAT(data_type, {column} LIKE '%unsigned%'), {})",
        portable(column)
    )
}

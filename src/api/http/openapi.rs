//! Builds the OpenAPI document from the routes and the types of their documents.

use std::cell::RefCell;

use schemars::{JsonSchema, SchemaGenerator, generate::SchemaSettings};
use serde_json::{Map, Value, json};

use super::{checks, error::HttpError};

/// The paths that need no token.
const PUBLIC: [&str; 4] = ["/livez", "/readyz", checks::PRIMARY, checks::REPLICA];

const ERRORS: [(&str, &str); 12] = [
    ("400", "An argument is wrong."),
    ("401", "The token or certificate is missing, expired or revoked."),
    ("403", "The role is too low, or another site's page sent the request."),
    ("404", "The cluster, server or report does not exist."),
    ("408", "The body did not arrive in time."),
    ("409", "The request is refused in the present state, or the attempt was undone."),
    ("412", "The cluster has changed since the dry run whose ETag is in the header If-Match."),
    ("413", "The body is too large."),
    ("415", "The body is not JSON."),
    ("429", "The client makes too many requests."),
    ("503", "There is no leader with a majority. Nothing was done."),
    ("504", "The change may or may not have been made."),
];

pub(super) struct Operation {
    pub(super) path: &'static str,
    pub(super) summary: &'static str,
    /// The content of a POST; `None`: it is a GET.
    pub(super) body: Option<Value>,
    /// The content of the answer 200.
    pub(super) answer: Value,
}

pub(super) struct Spec {
    generator: RefCell<SchemaGenerator>,
    paths: Map<String, Value>,
}

impl Spec {
    pub(super) fn new() -> Self {
        let settings = SchemaSettings::draft2020_12()
            .with(|it| it.definitions_path = "/components/schemas".into());
        Self { generator: settings.into_generator().into(), paths: Map::new() }
    }

    pub(super) fn schema<T: JsonSchema>(&self) -> Value {
        self.generator.borrow_mut().subschema_for::<T>().into()
    }

    pub(super) fn add(&mut self, Operation { path, summary, body, answer }: Operation) {
        let names = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
        let mut parameters: Vec<Value> = names.map(|name| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string", "minLength": 1}})).collect();
        if answer.get("text/event-stream").is_some() {
            parameters.push(json!({"name": "cluster", "in": "query", "description": "Only this cluster.", "schema": {"type": "string"}}));
        }
        if path == "/v1/events" {
            parameters.push(json!({"name": "summary", "in": "query", "description": "A few fields of each cluster.", "schema": {"type": "boolean"}}));
        }
        if path == checks::REPLICA {
            parameters.push(json!({"name": "max_lag", "in": "query", "description": "The greatest replication lag that passes, in seconds. Without it any lag passes.", "schema": {"type": "integer", "minimum": 0, "maximum": u32::MAX}}));
        }
        let error = json!({"application/json": {"schema": self.schema::<HttpError>()}});
        let mut responses = json!({"200": {"description": "Done.", "content": answer}});
        for (status, description) in ERRORS {
            responses[status] = json!({"description": description, "content": error});
        }
        if checks::is_check(path) {
            responses["200"]["description"] = "Send clients to the server.".into();
            responses["503"]["description"] =
                "Send no clients to the server. The code gives the reason.".into();
        }
        let mut operation =
            json!({"summary": summary, "parameters": parameters, "responses": responses});
        if PUBLIC.contains(&path) {
            operation["security"] = json!([]);
        }
        let method = if body.is_some() { "post" } else { "get" };
        if let Some(content) = body {
            operation["requestBody"] = json!({"required": true, "content": content});
        }
        self.paths.insert(path.into(), json!({method: operation}));
    }

    pub(super) fn finish(self) -> Value {
        json!({
            "openapi": "3.1.0",
            "info": {"title": "Conclave", "version": env!("CARGO_PKG_VERSION")},
            "security": [{"token": []}],
            "paths": self.paths,
            "components": {
                "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
                "schemas": self.generator.into_inner().take_definitions(true),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_need_no_token_and_only_the_replica_check_has_max_lag() {
        let mut spec = Spec::new();
        let paths = [checks::PRIMARY, checks::REPLICA, "/v1/status"];
        for path in paths {
            spec.add(Operation { path, summary: "", body: None, answer: json!({}) });
        }
        let document = spec.finish();
        let of = |path: &str| {
            let get = &document["paths"][path]["get"];
            (get["security"] == json!([]), get["parameters"][2]["name"] == "max_lag")
        };
        assert_eq!(paths.map(of), [(true, false), (true, true), (false, false)]);
    }
}

//! The web page. Its files are part of the program, and hold no data: the page asks the API for that.

use axum::{Router, http::header, routing::get};

const SCRIPT: &str = "text/javascript; charset=utf-8";

const FILES: [(&str, &str, &str); 16] = [
    ("/", "text/html; charset=utf-8", include_str!("page/index.html")),
    ("/page/style.css", "text/css; charset=utf-8", include_str!("page/style.css")),
    ("/page/actions.js", SCRIPT, include_str!("page/actions.js")),
    ("/page/api.js", SCRIPT, include_str!("page/api.js")),
    ("/page/audit.js", SCRIPT, include_str!("page/audit.js")),
    ("/page/base.js", SCRIPT, include_str!("page/base.js")),
    ("/page/cluster.js", SCRIPT, include_str!("page/cluster.js")),
    ("/page/dialog.js", SCRIPT, include_str!("page/dialog.js")),
    ("/page/dom.js", SCRIPT, include_str!("page/dom.js")),
    ("/page/evidence.js", SCRIPT, include_str!("page/evidence.js")),
    ("/page/main.js", SCRIPT, include_str!("page/main.js")),
    ("/page/overview.js", SCRIPT, include_str!("page/overview.js")),
    ("/page/servers.js", SCRIPT, include_str!("page/servers.js")),
    ("/page/tables.js", SCRIPT, include_str!("page/tables.js")),
    ("/page/timeline.js", SCRIPT, include_str!("page/timeline.js")),
    ("/page/verdict.js", SCRIPT, include_str!("page/verdict.js")),
];

pub(super) fn router<S: Clone + Send + Sync + 'static>() -> Router<S> {
    FILES.into_iter().fold(Router::new(), |router, (path, kind, text)| {
        router.route(path, get(async move || ([(header::CONTENT_TYPE, kind)], text)))
    })
}

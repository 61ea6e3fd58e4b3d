//! The files of the console. They contain no data, so they need no login.

use super::rejection::Logins;
use axum::http::header;
use axum::response::{IntoResponse, Response};

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
                      form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

macro_rules! files {
    ($($name:literal),+) => {
        &[$(($name, include_str!(concat!("../console/", $name)))),+]
    };
}

const FILES: &[(&str, &str)] = files![
    "index.html",
    "icon.svg",
    "style.css",
    "chart.css",
    "access.js",
    "acls.js",
    "api.js",
    "backups.js",
    "chart.js",
    "configs.js",
    "confirm.js",
    "content.js",
    "csv.js",
    "diff.js",
    "dom.js",
    "editor.js",
    "export.js",
    "files.js",
    "format.js",
    "forms.js",
    "groups.js",
    "history.js",
    "import.js",
    "job-changes.js",
    "job-ids.js",
    "job-search.js",
    "job-state.js",
    "jobs.js",
    "json.js",
    "letters.js",
    "live.js",
    "login.js",
    "main.js",
    "messages.js",
    "mirrors.js",
    "node.js",
    "nodes.js",
    "offsets.js",
    "overview.js",
    "permissions.js",
    "position.js",
    "preview.js",
    "queue-pause.js",
    "queue-removal.js",
    "queue-settings.js",
    "queue.js",
    "queues.js",
    "reading.js",
    "record.js",
    "records.js",
    "register.js",
    "restore.js",
    "schedule-editor.js",
    "schedules.js",
    "schemas.js",
    "tombstone.js",
    "topic-changes.js",
    "topic.js",
    "topics.js",
    "traits.js",
    "units.js",
    "upload.js",
    "visits.js",
    "write.js",
    "zone.js"
];

/// What the page must know before its first request.
#[derive(Clone, Copy)]
pub(super) struct Visitor {
    pub(super) logins: Logins,
    /// Whether the browser has the cookie, which the page cannot see.
    pub(super) has_session: bool,
}

pub(super) fn file(
    path: &str,
    Visitor {
        logins,
        has_session,
    }: Visitor,
) -> Option<Response> {
    let name = if path == "/" {
        "index.html"
    } else {
        path.strip_prefix("/console/")?
    };
    let content = match (name, logins) {
        ("has-session.json", _) if has_session => "true",
        ("has-session.json", _) => "false",
        ("logins.json", Logins::None | Logins::Certificates) => "[]",
        ("logins.json", Logins::Passwords) => r#"["password"]"#,
        ("logins.json", Logins::PasswordsAndTokens) => r#"["password","token"]"#,
        _ => FILES.iter().find(|it| it.0 == name)?.1,
    };
    let media_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("json") => "application/json",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    let headers = [
        (header::CONTENT_TYPE, media_type),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CACHE_CONTROL, "no-cache"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
    ];
    Some((headers, content).into_response())
}

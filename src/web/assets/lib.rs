//! The web UI, which `zkctl ui` and a server's admin port both serve: its files (`files/`, embedded as they are), the JSON
//! that it reads, and the header fields that keep other sites away from it.
//!
//! Deliberately absent: gathering the data. `zkctl ui` asks servers and agents, `runtime::http` looks at its own server.

pub mod certificates;
pub mod changes;
pub mod ensemble;
pub mod sessions;
pub mod znode;

#[derive(Clone, Copy, Debug)]
pub struct File {
    pub path: &'static str,
    /// Its `Content-Type`.
    pub kind: &'static str,
    pub text: &'static str,
}

macro_rules! file {
    ($path:literal, $name:literal, $kind:expr) => {
        File { path: $path, kind: $kind, text: include_str!(concat!("files/", $name)) }
    };
}

const SCRIPT: &str = "text/javascript; charset=utf-8";

/// The first is the HTML page.
pub const FILES: &[File] = &[
    file!("/", "index.html", "text/html; charset=utf-8"),
    file!("/style.css", "style.css", "text/css; charset=utf-8"),
    file!("/icon.svg", "icon.svg", "image/svg+xml"),
    file!("/main.js", "main.js", SCRIPT),
    file!("/parts.js", "parts.js", SCRIPT),
    file!("/ensemble.js", "ensemble.js", SCRIPT),
    file!("/charts.js", "charts.js", SCRIPT),
    file!("/tree.js", "tree.js", SCRIPT),
    file!("/znode.js", "znode.js", SCRIPT),
    file!("/sessions.js", "sessions.js", SCRIPT),
    file!("/changes.js", "changes.js", SCRIPT),
    file!("/top.js", "top.js", SCRIPT),
    file!("/sizes.js", "sizes.js", SCRIPT),
];

/// Sent with every answer. Nothing but the web UI's own files is loaded, and no other page can show it in a frame.
pub const HEADERS: &[(&str, &str)] = &[
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "no-referrer"),
    ("cache-control", "no-store"),
];

/// The name in a `Host` field, without its port.
pub fn host_name(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if !port.contains(']') => name,
        _ => host,
    }
}

/// Sessions and zxids have more digits than a number in JavaScript.
pub fn hex(number: i64) -> String {
    format!("0x{number:x}")
}

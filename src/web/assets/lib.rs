//! The files of the web UI (`files/`, embedded as they are), which `zkctl ui` and a server's admin port both serve.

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
    file!("/plot.js", "plot.js", SCRIPT),
    file!("/limits.js", "limits.js", SCRIPT),
    file!("/subtree.js", "subtree.js", SCRIPT),
    file!("/editor.js", "editor.js", SCRIPT),
    file!("/edits.js", "edits.js", SCRIPT),
    file!("/tree_layout.js", "tree_layout.js", SCRIPT),
    file!("/recover.js", "recover.js", SCRIPT),
    file!("/review.js", "review.js", SCRIPT),
    file!("/state.js", "state.js", SCRIPT),
    file!("/feed.js", "feed.js", SCRIPT),
    file!("/paths.js", "paths.js", SCRIPT),
    file!("/branches.js", "branches.js", SCRIPT),
    file!("/search.js", "search.js", SCRIPT),
];

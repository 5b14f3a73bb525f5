//! Lets in one browser, and no page of other sites that it shows.
//!
//! The operator opens an address with a token, which works once. The browser gets a cookie for it. Browsers send that cookie to
//! every port of this machine, and let other sites send requests here. So each request must also name this machine as its host,
//! and come from the web UI.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::extract::{Request, State};
use axum::http::header::{COOKIE, HOST, HeaderName, HeaderValue, LOCATION, ORIGIN, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use sha2::{Digest, Sha256};

use zkctl_ops::features::random_digits;
use zkctl_reports::http::{HEADERS, host_name};

/// Names of this machine that a browser may use. Any other name could be a DNS rebinding attack.
const HOSTS: [&str; 3] = ["127.0.0.1", "localhost", "[::1]"];
const OPEN: &str = "/open/";

pub(super) struct Guard {
    port: u16,
    token: String,
    is_opened: AtomicBool,
    /// Value of the cookie.
    key: String,
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Answer,
    /// The token is right: the browser gets the cookie.
    LetIn,
    /// The browser has the cookie already.
    GoOn,
    Refuse(&'static str),
}

/// Compares two secrets in constant time.
fn is_same(one: &str, other: &str) -> bool {
    Sha256::digest(one) == Sha256::digest(other)
}

impl Guard {
    pub(super) fn new(port: u16) -> io::Result<Guard> {
        Ok(Guard { port, token: random_digits()?, is_opened: AtomicBool::new(false), key: random_digits()? })
    }

    /// The address for the operator's browser.
    pub(super) fn address(&self) -> String {
        format!("http://127.0.0.1:{}{OPEN}{}", self.port, self.token)
    }

    /// Cookies are shared by all ports of a machine, so the name says whose it is.
    fn cookie(&self) -> String {
        format!("zkctl-{}={}", self.port, self.key)
    }

    fn judge(&self, path: &str, headers: &HeaderMap) -> Verdict {
        let text = |name: &HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
        let host = text(&HOST).unwrap_or_default();
        if !HOSTS.iter().any(|own| own.eq_ignore_ascii_case(host_name(host))) {
            return Verdict::Refuse("The web UI is served only at 127.0.0.1.");
        }
        if text(&ORIGIN).is_some_and(|origin| !origin.eq_ignore_ascii_case(&format!("http://{host}"))) {
            return Verdict::Refuse("Requests from other sites are refused.");
        }
        let cookies = text(&COOKIE).unwrap_or_default();
        let has_key = cookies.split("; ").any(|cookie| is_same(cookie, &self.cookie()));
        if let Some(token) = path.strip_prefix(OPEN) {
            return match is_same(token, &self.token) {
                true if has_key => Verdict::GoOn,
                true if !self.is_opened.swap(true, Ordering::Relaxed) => Verdict::LetIn,
                _ => Verdict::Refuse(
                    "This address has been used already. Run `zkctl ui` again to get a new address.",
                ),
            };
        }
        let site = text(&HeaderName::from_static("sec-fetch-site"));
        match has_key {
            true if site.is_some_and(|site| !["same-origin", "none"].contains(&site)) => {
                Verdict::Refuse("Requests from other sites are refused.")
            }
            true => Verdict::Answer,
            false => Verdict::Refuse("Open the address that `zkctl ui` has printed."),
        }
    }
}

/// Answers a request if `judge` allows it.
pub(super) async fn check(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    let home = (LOCATION, HeaderValue::from_static("/"));
    let mut response = match guard.judge(request.uri().path(), request.headers()) {
        Verdict::Answer => next.run(request).await,
        Verdict::GoOn => (StatusCode::SEE_OTHER, [home]).into_response(),
        Verdict::LetIn => {
            let cookie = format!("{}; Path=/; HttpOnly; SameSite=Strict", guard.cookie());
            (StatusCode::SEE_OTHER, [home], [(SET_COOKIE, cookie)]).into_response()
        }
        Verdict::Refuse(why) => (StatusCode::FORBIDDEN, format!("{why}\n")).into_response(),
    };
    for (name, value) in HEADERS {
        response.headers_mut().insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(lines: &[(&'static str, &str)]) -> HeaderMap {
        let line = |(name, value): &(&'static str, &str)| {
            (HeaderName::from_static(name), HeaderValue::from_str(value).unwrap())
        };
        lines.iter().map(line).collect()
    }

    #[test]
    fn only_the_page_itself_is_answered() {
        let guard = Guard::new(8000).unwrap();
        let cookie = guard.cookie();
        let judge = |path: &str, lines: &[(&'static str, &str)]| guard.judge(path, &headers(lines));
        let is_refused = |path: &str, lines: &[(&'static str, &str)]| {
            assert!(matches!(judge(path, lines), Verdict::Refuse(_)), "{path} {lines:?}");
        };
        let (here, open) = (("host", "127.0.0.1:8000"), format!("{OPEN}{}", guard.token));
        is_refused("/", &[here]);
        is_refused("/open/", &[here]);
        is_refused(&open, &[("host", "evil.example:8000")]);
        assert_eq!(judge(&open, &[here]), Verdict::LetIn);
        is_refused(&open, &[here]);
        assert_eq!(judge(&open, &[here, ("cookie", &cookie)]), Verdict::GoOn);

        let key = ("cookie", cookie.as_str());
        for host in ["127.0.0.1:8000", "localhost:8000", "localhost", "LOCALHOST:8000", "[::1]:8000", "[::1]"]
        {
            assert_eq!(judge("/", &[("host", host), key]), Verdict::Answer, "{host}");
        }
        for host in ["evil.example", "127.0.0.1.evil.example:8000", "", "localhost:80:80"] {
            is_refused("/", &[("host", host), key]);
        }
        let own = ("origin", "http://127.0.0.1:8000");
        assert_eq!(judge("/api/set", &[here, key, own, ("sec-fetch-site", "same-origin")]), Verdict::Answer);
        for origin in ["http://evil.example", "http://127.0.0.1:3000", "null", "https://127.0.0.1:8000"] {
            is_refused("/api/set", &[here, key, ("origin", origin)]);
        }
        is_refused("/api/about", &[here, key, ("sec-fetch-site", "same-site")]);
        is_refused("/", &[here, ("cookie", "zkctl-8000=0")]);
    }
}

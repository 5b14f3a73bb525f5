//! The head of an HTTP request, read from a connection and parsed by `httparse`.

use std::io::{self, Read};

/// The longest request line with all header fields, in bytes.
const HEAD_MAX: usize = 8 << 10;
/// Bytes that are read at a time.
const CHUNK: usize = 1024;
/// As many header fields as fit into the bytes that are read: the shortest is `a:` and a line feed.
const FIELDS_MAX: usize = (HEAD_MAX + CHUNK) / 3;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) method: String,
    pub(super) path: String,
    pub(super) query: String,
    /// The name by which the client reached this server: that in an absolute target, else the field `Host`.
    pub(super) host: Option<String>,
    /// HTTP/1.0 clients read until the connection ends.
    pub(super) is_old: bool,
}

impl Request {
    /// `None` if the head is malformed or too long.
    pub(super) fn read(stream: &mut impl Read) -> io::Result<Option<Request>> {
        let mut head = Vec::new();
        let mut buffer = [0; CHUNK];
        while head.len() <= HEAD_MAX {
            match stream.read(&mut buffer)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                n => head.extend_from_slice(&buffer[..n]),
            }
            let mut fields = vec![httparse::EMPTY_HEADER; FIELDS_MAX];
            let mut parsed = httparse::Request::new(&mut fields);
            match parsed.parse(&head) {
                Ok(httparse::Status::Complete(_)) => return Ok(Request::of(&parsed)),
                Ok(httparse::Status::Partial) => {}
                Err(_) => break,
            }
        }
        Ok(None)
    }

    fn of(parsed: &httparse::Request<'_, '_>) -> Option<Request> {
        let (authority, target) = split_authority(parsed.path?);
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let field = parsed.headers.iter().find(|field| field.name.eq_ignore_ascii_case("host"));
        let named = || field.map(|field| String::from_utf8_lossy(field.value).into_owned());
        Some(Request {
            method: parsed.method?.to_owned(),
            path: if path.is_empty() { "/" } else { path }.to_owned(),
            query: query.to_owned(),
            host: authority.map(str::to_owned).or_else(named),
            is_old: parsed.version? == 0,
        })
    }
}

/// Separates host and port from a target in absolute form, which proxies send (RFC 9112, 3.2.2).
fn split_authority(target: &str) -> (Option<&str>, &str) {
    let is_http = |scheme: &str| ["http", "https"].iter().any(|known| scheme.eq_ignore_ascii_case(known));
    let Some((_, rest)) = target.split_once("://").filter(|(scheme, _)| is_http(scheme)) else {
        return (None, target);
    };
    let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    (Some(authority), target)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(head: &str) -> Option<Request> {
        Request::read(&mut head.as_bytes()).unwrap()
    }

    #[test]
    fn a_target_is_read_in_either_form_and_with_either_line_end() {
        for (head, path, query, host) in [
            (
                "GET /metrics?x=1 HTTP/1.1\r\nAccept: */*\r\nhost: zk1:7000 \r\n\r\n",
                "/metrics",
                "x=1",
                "zk1:7000",
            ),
            ("GET /metrics HTTP/1.1\nHost: zk1\n\n", "/metrics", "", "zk1"),
            ("\r\nGET /a?u=http://b/c HTTP/1.1\r\nHost: zk1\r\n\r\n", "/a", "u=http://b/c", "zk1"),
            ("GET HTTP://[::1]:80/a?b HTTP/1.1\r\nHost: proxy\r\n\r\n", "/a", "b", "[::1]:80"),
            ("GET https://zk1?b HTTP/1.1\r\n\r\n", "/", "b", "zk1"),
        ] {
            let request = read(head).unwrap();
            assert_eq!((&*request.path, &*request.query, request.host.as_deref()), (path, query, Some(host)));
            assert!(request.method == "GET" && !request.is_old, "{head}");
        }
        assert!(read("HEAD / HTTP/1.0\r\n\r\n").is_some_and(|old| old.is_old && old.host.is_none()));
    }

    #[test]
    fn only_its_bytes_limit_the_fields_of_a_head() {
        let head = format!("GET / HTTP/1.1\n{}Host: zk1\n\n", "a:\n".repeat(HEAD_MAX / 3 - 10));
        assert_eq!(read(&head).unwrap().host.as_deref(), Some("zk1"));
    }

    #[test]
    fn a_malformed_or_endless_head_is_refused() {
        let endless = format!("GET / HTTP/1.1\r\nA: {}", "a".repeat(2 * HEAD_MAX));
        for wrong in ["GET\r\n", "GET /\r\n", "GET / HTTP/2\r\n", "GET / a HTTP/1.1\r\n", "ruok\n", &endless]
        {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}

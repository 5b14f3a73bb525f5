//! Runs a command in a pod through `pods/exec`: WebSocket messages whose first byte is the channel.
//!
//! Version 4 of that protocol cannot close stdin, so a command must know how much it is to read.

use std::io::{self, Read, Write};
use std::time::Duration;

use serde_json::Value;

use super::api::{Api, broken};

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
/// Carries the command's result, as a `Status` object.
const RESULT: u8 = 3;
/// Bytes of stdin in one message.
const CHUNK: usize = 32 << 10;
/// How much is kept of stderr and of the result, in bytes.
const TEXT_MAX: usize = 64 << 10;

/// Runs `zkctl ARGUMENTS` in the server's container of the pod at `path`. The arguments must need no URL encoding. Fails
/// unless the API server confirms that it exited with 0.
pub(super) fn zkctl(
    api: &Api,
    path: &str,
    arguments: &[&str],
    (input, output): (Option<&mut dyn Read>, &mut dyn Write),
    silence: Duration,
) -> Result<(), String> {
    let command: String = arguments.iter().map(|word| format!("&command={word}")).collect();
    let channels = format!("stdin={}&stdout=true&stderr=true", input.is_some());
    let mut connection =
        api.upgrade(&format!("{path}/exec?container=zookeeper&{channels}&command=zkctl{command}"), silence)?;
    // A command that fails stops reading. Its own message is the better one.
    let sent = input.map_or(Ok(()), |input| send(input, connection.get_mut()));
    receive(&mut connection, output).map_err(|e| broken(sent.err().unwrap_or(e)))?
}

fn send(input: &mut dyn Read, to: &mut impl Write) -> io::Result<()> {
    loop {
        let mut payload = vec![STDIN];
        if input.take(CHUNK as u64).read_to_end(&mut payload)? == 0 {
            return to.flush();
        }
        // A final binary frame. Clients must mask it, which behind TLS protects no proxy: zeros leave it as it is.
        let mut frame = match u8::try_from(payload.len()) {
            Ok(length @ ..126) => vec![0x82, 0x80 | length],
            _ => [[0x82, 0x80 | 126], (payload.len() as u16).to_be_bytes()].concat(),
        };
        frame.extend([0; 4]);
        frame.extend(payload);
        to.write_all(&frame)?;
    }
}

fn bytes<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes).map(|()| bytes)
}

/// Copies stdout until the result has arrived, and returns that.
fn receive(from: &mut impl Read, output: &mut dyn Write) -> io::Result<Result<(), String>> {
    let (mut channel, mut stderr, mut result) = (None, Vec::new(), Vec::new());
    loop {
        let [first, second] = bytes(from)?;
        let length = match second & 0x7f {
            126 => u16::from_be_bytes(bytes(from)?).into(),
            127 => u64::from_be_bytes(bytes(from)?),
            short => short.into(),
        };
        let mut payload = from.by_ref().take(length);
        match first & 0x0f {
            // A continuation.
            0 => {}
            1 | 2 => channel = None,
            8 => return Err(io::ErrorKind::UnexpectedEof.into()),
            // A ping or pong.
            _ => drop(io::copy(&mut payload, &mut io::sink())?),
        }
        if channel.is_none() && payload.limit() > 0 {
            channel = Some(bytes::<1>(&mut payload)?[0]);
        }
        let to: &mut dyn Write = match channel {
            Some(STDOUT) => output,
            Some(RESULT) => &mut result,
            _ => &mut stderr,
        };
        io::copy(&mut payload, to)?;
        stderr.truncate(TEXT_MAX);
        result.truncate(TEXT_MAX);
        if let Ok(status) = serde_json::from_slice::<Value>(&result) {
            return Ok(match String::from_utf8_lossy(&stderr).trim() {
                _ if status["status"] == "Success" => Ok(()),
                "" => Err(status["message"].as_str().unwrap_or("the command failed").to_owned()),
                said => Err(said.trim_start_matches("error: ").to_owned()),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(first: u8, payload: &[u8]) -> Vec<u8> {
        let length = match payload.len() {
            short @ ..126 => vec![short as u8],
            medium @ ..65536 => [&[126][..], &(medium as u16).to_be_bytes()].concat(),
            long => [&[127][..], &(long as u64).to_be_bytes()].concat(),
        };
        [&[first][..], &length, payload].concat()
    }

    #[test]
    fn output_counts_only_with_a_complete_result() {
        let long = [&[STDOUT][..], &[b'x'; 70_000]].concat();
        let stream = [
            frame(0x82, b"\x01"),
            frame(0x02, b"\x01a"),
            frame(0x89, b"ping"),
            frame(0x80, b"b"),
            frame(0x82, b"\x02a warning"),
            frame(0x82, &long[..301]),
            frame(0x82, &long),
            frame(0x82, b"\x03{\"status\":\"Success\"}"),
        ]
        .concat();
        let mut output = Vec::new();
        assert_eq!(receive(&mut &stream[..], &mut output).unwrap(), Ok(()));
        assert_eq!(output, [&b"ab"[..], &[b'x'; 70_300]].concat());
        for cut in (0..400).chain(stream.len() - 40..stream.len()) {
            assert!(receive(&mut &stream[..cut], &mut io::sink()).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn a_failure_is_told_in_the_words_of_the_command() {
        let failure = frame(0x82, b"\x03{\"status\":\"Failure\",\"message\":\"exit code 1\"}");
        for (stderr, expected) in [(&b"\x02"[..], "exit code 1"), (b"\x02error: no room\n", "no room")] {
            let stream = [frame(0x82, stderr), failure.clone()].concat();
            assert_eq!(receive(&mut &stream[..], &mut io::sink()).unwrap(), Err(expected.into()));
        }
    }
}

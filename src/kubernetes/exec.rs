//! Runs a command in a pod through `pods/exec`: WebSocket messages whose first byte is the channel.
//!
//! Version 4 of that protocol cannot close stdin, so a command must know how much it is to read.

use std::io::{self, Read, Write};
use std::time::Duration;

use serde_json::Value;
use tungstenite::{Message, WebSocket};

use super::api::{Api, broken};

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
/// Carries the command's result, as a `Status` object.
const RESULT: u8 = 3;
/// Bytes of stdin in one message.
const STDIN_MESSAGE_BYTES: usize = 32 << 10;
/// The rest of a longer stderr or result is dropped.
const TEXT_BYTES_MAX: usize = 64 << 10;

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
    let mut socket =
        api.upgrade(&format!("{path}/exec?container=zookeeper&{channels}&command=zkctl{command}"), silence)?;
    // A command that fails stops reading. Its own message is the better one.
    let sent = input.map_or(Ok(()), |input| send(input, &mut socket));
    receive(&mut socket, output).map_err(|e| broken(sent.err().unwrap_or(e)))?
}

fn send(input: &mut dyn Read, socket: &mut WebSocket<impl Read + Write>) -> io::Result<()> {
    loop {
        let mut message = vec![STDIN];
        if input.take(STDIN_MESSAGE_BYTES as u64).read_to_end(&mut message)? == 0 {
            return Ok(());
        }
        socket.send(Message::binary(message)).map_err(io_error)?;
    }
}

/// Copies stdout until the result has arrived, and returns that.
fn receive(
    socket: &mut WebSocket<impl Read + Write>,
    output: &mut dyn Write,
) -> io::Result<Result<(), String>> {
    let (mut stderr, mut result) = (Vec::new(), Vec::new());
    loop {
        let Message::Binary(message) = socket.read().map_err(io_error)? else { continue };
        match message.split_first() {
            Some((&STDOUT, bytes)) => output.write_all(bytes)?,
            Some((&RESULT, bytes)) => result.extend(bytes),
            Some((_, bytes)) => stderr.extend(bytes),
            None => {}
        }
        stderr.truncate(TEXT_BYTES_MAX);
        result.truncate(TEXT_BYTES_MAX);
        if let Ok(status) = serde_json::from_slice::<Value>(&result) {
            return Ok(match String::from_utf8_lossy(&stderr).trim() {
                _ if status["status"] == "Success" => Ok(()),
                "" => Err(status["message"].as_str().unwrap_or("the command failed").to_owned()),
                said => Err(said.trim_start_matches("error: ").to_owned()),
            });
        }
    }
}

fn io_error(error: tungstenite::Error) -> io::Error {
    match error {
        tungstenite::Error::Io(error) => error,
        _ => io::ErrorKind::UnexpectedEof.into(),
    }
}

#[cfg(test)]
mod tests {
    use tungstenite::protocol::Role;

    use super::*;

    /// A connection on which `stream` arrives, and which is then closed.
    fn socket(stream: &[u8]) -> WebSocket<io::Empty> {
        WebSocket::from_partially_read(io::empty(), stream.into(), Role::Client, None)
    }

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
        assert_eq!(receive(&mut socket(&stream), &mut output).unwrap(), Ok(()));
        assert_eq!(output, [&b"ab"[..], &[b'x'; 70_300]].concat());
        for cut in (0..400).chain(stream.len() - 40..stream.len()) {
            assert!(receive(&mut socket(&stream[..cut]), &mut io::sink()).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn a_failure_is_told_in_the_words_of_the_command() {
        let failure = frame(0x82, b"\x03{\"status\":\"Failure\",\"message\":\"exit code 1\"}");
        for (stderr, expected) in [(&b"\x02"[..], "exit code 1"), (b"\x02error: no room\n", "no room")] {
            let stream = [frame(0x82, stderr), failure.clone()].concat();
            assert_eq!(receive(&mut socket(&stream), &mut io::sink()).unwrap(), Err(expected.into()));
        }
    }
}

//! A connection that speaks RESP2, the protocol of Redis. The laboratory and the tests of real nodes use it.
//! It shares no code with the node's listener, so the two cannot share a bug.
//! Invariant: it sends nothing but the caller's commands, and none of them twice. So a failed
//! `open` means that nothing was sent, and a failed call that its outcome is unknown.
//! Not here: time limits and RESP3.

use std::io::{self, ErrorKind};

use bytes::Bytes;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpStream, ToSocketAddrs};

const LINE_BYTES_MAX: u64 = 64 * 1024;
/// The most bytes of a string, and the most elements of an array.
const LENGTH_MAX: i64 = 64 * 1024 * 1024;
/// How deep arrays may lie in each other.
const DEPTH_MAX: usize = 8;
/// How the errors of driftkv and Valkey begin that prove that a write was not applied.
const REFUSALS: [&str; 11] = [
    "ERR not applied",
    "UNAVAILABLE",
    "LIMIT",
    "NOTALLOWED",
    "UNSUPPORTED",
    "OOM",
    "NOAUTH",
    "NOPERM",
    "WRONGTYPE",
    "READONLY",
    "NOREPLICAS",
];

/// The reply to one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A missing value, or a transaction that was aborted.
    Nil,
    /// A value, or a status such as `OK`.
    Text(Bytes),
    /// A number.
    Integer(i64),
    /// Several replies.
    Array(Vec<Reply>),
    /// An error with its message.
    Error(String),
}

impl Reply {
    /// Whether this is an error that proves that nothing was written. Any other error leaves that open.
    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Error(message) if REFUSALS.iter().any(|start| message.starts_with(start)))
    }

    /// The text of a value or a status, if it is UTF-8.
    pub fn text(&self) -> Option<&str> {
        let Self::Text(bytes) = self else { return None };
        std::str::from_utf8(bytes).ok()
    }
}

impl std::fmt::Display for Reply {
    /// A short form, such as `[OK, 2, nil]`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Nil => write!(f, "nil"),
            Self::Text(bytes) => write!(f, "{}", String::from_utf8_lossy(bytes)),
            Self::Integer(number) => write!(f, "{number}"),
            Self::Array(items) => write!(f, "[{}]", Vec::from_iter(items.iter().map(Self::to_string)).join(", ")),
            Self::Error(message) => write!(f, "{message}"),
        }
    }
}

/// The cause of an I/O error if the server has sent something other than a reply.
#[derive(Debug, thiserror::Error)]
#[error("the answer is not RESP; the port must be that of a Redis API without TLS")]
pub struct NotResp;

/// One connection. Drop it after a call has failed or was cancelled, because a late reply would
/// pass for that of the next command.
#[derive(Debug)]
pub struct Connection<S = TcpStream> {
    stream: BufReader<S>,
}

impl Connection {
    /// Connects, and sends nothing.
    pub async fn open(address: impl ToSocketAddrs) -> io::Result<Self> {
        Ok(Self::over(driftkv_proto::dial::tcp(address).await?))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    /// Uses a stream that is open, such as one with TLS.
    pub fn over(stream: S) -> Self {
        Self { stream: BufReader::new(stream) }
    }

    /// Sends one command and returns its reply.
    pub async fn call(&mut self, words: &[impl AsRef<[u8]>]) -> io::Result<Reply> {
        self.send(&encode(words)).await?;
        self.receive().await
    }

    /// Sends a few commands at once and returns their replies.
    pub async fn pipeline(&mut self, commands: &[&[&str]]) -> io::Result<Vec<Reply>> {
        let bytes: Vec<u8> = commands.iter().flat_map(|words| encode(words)).collect();
        self.send(&bytes).await?;
        let mut replies = Vec::new();
        for _ in commands {
            replies.push(self.receive().await?);
        }
        Ok(replies)
    }

    /// Sends any bytes.
    pub async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await?;
        self.stream.flush().await
    }

    /// Reads the next reply.
    pub async fn receive(&mut self) -> io::Result<Reply> {
        read(&mut self.stream, DEPTH_MAX).await
    }
}

fn encode(words: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
    for word in words.iter().map(AsRef::as_ref) {
        bytes.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
        bytes.extend_from_slice(word);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes
}

async fn read(stream: &mut (impl AsyncBufRead + Unpin), depth_max: usize) -> io::Result<Reply> {
    let first = read_line(stream).await?;
    let Some(count) = first.strip_prefix('*') else { return read_scalar(stream, &first).await };
    let Some(count) = length(count)? else { return Ok(Reply::Nil) };
    let (mut elements, depth_max) = (Vec::new(), depth_max.checked_sub(1).ok_or_else(not_resp)?);
    for _ in 0..count {
        elements.push(Box::pin(read(stream, depth_max)).await?);
    }
    Ok(Reply::Array(elements))
}

/// Reads the rest of the reply that begins with `line`.
async fn read_scalar(stream: &mut (impl AsyncBufRead + Unpin), line: &str) -> io::Result<Reply> {
    match line.split_at_checked(1) {
        Some(("+", status)) => Ok(Reply::Text(status.to_owned().into())),
        Some(("-", message)) => Ok(Reply::Error(message.to_owned())),
        Some((":", number)) => number.parse().map(Reply::Integer).map_err(|_| not_resp()),
        Some(("$", size)) => {
            let Some(size) = length(size)? else { return Ok(Reply::Nil) };
            let mut bytes = vec![0; size];
            stream.read_exact(&mut bytes).await?;
            if read_line(stream).await?.is_empty() { Ok(Reply::Text(bytes.into())) } else { Err(not_resp()) }
        }
        _ => Err(not_resp()),
    }
}

async fn read_line(stream: &mut (impl AsyncBufRead + Unpin)) -> io::Result<String> {
    let mut line = Vec::new();
    if stream.take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await? == 0 {
        return Err(io::Error::new(ErrorKind::UnexpectedEof, "the server closed the connection"));
    }
    Ok(String::from_utf8_lossy(line.strip_suffix(b"\r\n").ok_or_else(not_resp)?).into_owned())
}

/// The length of a string or an array, or `None` for a missing one.
fn length(text: &str) -> io::Result<Option<usize>> {
    match text.parse::<i64>() {
        Ok(length @ -1..=LENGTH_MAX) => Ok(usize::try_from(length).ok()),
        _ => Err(not_resp()),
    }
}

fn not_resp() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, NotResp)
}

#[cfg(test)]
mod tests {
    use super::{DEPTH_MAX, Reply, read};

    async fn parsed(text: &str) -> Option<Reply> {
        read(&mut text.as_bytes(), DEPTH_MAX).await.ok()
    }

    #[tokio::test]
    async fn every_kind_of_reply_is_read() {
        let text = |text: &'static str| Reply::Text(text.into());
        let all = vec![text("OK"), text("a\r\nb"), text(""), Reply::Nil, Reply::Integer(-7), Reply::Error("E".into())];
        assert_eq!(
            parsed("*6\r\n+OK\r\n$4\r\na\r\nb\r\n$0\r\n\r\n$-1\r\n:-7\r\n-E\r\n").await,
            Some(Reply::Array(all))
        );
        assert_eq!(parsed("*-1\r\n").await, Some(Reply::Nil));
        assert_eq!(parsed("*1\r\n*0\r\n").await, Some(Reply::Array(vec![Reply::Array(Vec::new())])));
    }

    #[tokio::test]
    async fn a_torn_or_foreign_answer_is_no_reply() {
        let too_deep = "*1\r\n".repeat(DEPTH_MAX) + "*0\r\n";
        for wrong in ["", ":1", "$3\r\nab", "$1\r\nab\r\n", "$-2\r\n", "$99999999999\r\n", &too_deep, "HTTP\r\n"] {
            assert_eq!(parsed(wrong).await, None, "{wrong:?}");
        }
    }

    #[test]
    fn only_known_errors_prove_that_nothing_was_written() {
        let errors = ["ERR not applied: no leader", "OOM full", "ERR outcome unknown: timeout", "ERR"];
        assert_eq!(errors.map(|message| Reply::Error(message.into()).is_refusal()), [true, true, false, false]);
        let coded = ["UNAVAILABLE not applied: no leader", "UNCERTAIN outcome unknown: timeout"];
        assert_eq!(coded.map(|message| Reply::Error(message.into()).is_refusal()), [true, false]);
    }
}

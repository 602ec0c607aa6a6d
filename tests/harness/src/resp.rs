//! A client of the Redis API that repeats nothing, so that tests see each reply as a node gave it. It speaks RESP2.

use std::io;

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::cluster::{SOON, eventually};

/// One reply.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Reply {
    Nil,
    Status(String),
    Error(String),
    Integer(i64),
    Bulk(Vec<u8>),
    Array(Vec<Reply>),
}

/// One connection, over TCP or over a stream with TLS.
pub struct Connection<S = TcpStream>(BufReader<S>);

impl Connection {
    /// Waits until the port is open.
    pub async fn open(address: &str) -> Connection {
        eventually(&format!("{address} takes a connection"), async || Connection::try_open(address).await.ok()).await
    }

    /// Errors: the port is closed.
    pub async fn try_open(address: &str) -> io::Result<Connection> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Connection::over(stream))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    /// Uses a stream that is open.
    pub fn over(stream: S) -> Connection<S> {
        Connection(BufReader::new(stream))
    }

    /// Sends one command, and returns its reply.
    pub async fn call(&mut self, words: &[&str]) -> Reply {
        self.try_call(words).await.unwrap_or_else(|error| panic!("{words:?}: {error}"))
    }

    /// Errors: the connection has ended.
    pub async fn try_call(&mut self, words: &[&str]) -> io::Result<Reply> {
        let bulks: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
        self.send(format!("*{}\r\n{bulks}", words.len()).as_bytes()).await?;
        self.receive().await
    }

    /// Sends any bytes.
    pub async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes).await?;
        self.0.flush().await
    }

    /// Reads the next reply. Errors: the connection has ended.
    pub async fn receive(&mut self) -> io::Result<Reply> {
        let mut line = String::new();
        tokio::time::timeout(SOON, self.0.read_line(&mut line)).await.expect("a reply in time")?;
        let (sign, text) = line.trim_end().split_at_checked(1).ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(match (sign, text.parse::<i64>()) {
            ("+", _) => Reply::Status(text.to_owned()),
            ("-", _) => Reply::Error(text.to_owned()),
            (":", Ok(number)) => Reply::Integer(number),
            ("$" | "*", Ok(-1)) => Reply::Nil,
            ("$", Ok(length)) => {
                let mut bytes = vec![0; length as usize + 2];
                self.0.read_exact(&mut bytes).await?;
                bytes.truncate(length as usize);
                Reply::Bulk(bytes)
            }
            ("*", Ok(count)) => {
                let mut items = Vec::new();
                for _ in 0..count {
                    items.push(Box::pin(self.receive()).await?);
                }
                Reply::Array(items)
            }
            _ => panic!("this is no reply of RESP2: {line}"),
        })
    }
}

impl std::fmt::Display for Reply {
    /// A short form for assertions, such as `[OK, 2, nil]`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Reply::Nil => write!(f, "nil"),
            Reply::Status(text) | Reply::Error(text) => write!(f, "{text}"),
            Reply::Integer(number) => write!(f, "{number}"),
            Reply::Bulk(bytes) => write!(f, "{}", String::from_utf8_lossy(bytes)),
            Reply::Array(items) => write!(f, "[{}]", Vec::from_iter(items.iter().map(Reply::to_string)).join(", ")),
        }
    }
}

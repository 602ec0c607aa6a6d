//! Sends the requests of a plan to the Redis API, as `GET`, `SET` and `DEL` in database 0.
//! Like most clients of Redis, it gives each request in flight a connection of its own.
//! Invariant: a write of unknown outcome is never repeated, because RESP has no request ids.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_judge::history::Status;
use driftkv_proto::error::KvError;
use driftkv_proto::v1::Sibling;
use tokio::time::{sleep, timeout};
use tonic::Code;

use super::failure::{Failed, one_line};
use super::perform::Answer;
use super::retry::{Attempt, Call};
use crate::resp::{Connection, Reply};

/// The pause after a failed connection. Without it, a closed loop would fail as fast as it can.
const BACK_OFF: Duration = Duration::from_millis(50);

/// The connections to one node.
pub(super) struct Pool {
    address: String,
    idle: Mutex<Vec<Connection>>,
}

impl Pool {
    pub(super) fn new(address: &str) -> Self {
        Self { address: address.to_owned(), idle: Mutex::default() }
    }

    /// Takes an idle connection, or opens one. Errors: there is none within `limit`. Nothing was sent.
    pub(super) async fn connection(&self, limit: Duration) -> Result<Connection, KvError> {
        let idle = self.idle().pop();
        if let Some(connection) = idle {
            return Ok(connection);
        }
        let opened = timeout(limit, Connection::open(&self.address)).await;
        let opened = opened.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        opened.map_err(|error| KvError::no_answer(Code::Unavailable, format!("{}: {error}", self.address), false))
    }

    /// Makes one attempt. Connecting and waiting for the reply may each take `limit`.
    pub(super) async fn attempt(&self, call: &Call<'_>, limit: Duration) -> Attempt {
        let unsent = |error| Attempt { sent: None, result: Err(Failed::without_stream(&error)) };
        let (words, is_write): (Vec<&[u8]>, bool) = match call {
            Call::Get { key, .. } => (vec![b"GET", key], false),
            Call::Write { key, value: Some(value), .. } => (vec![b"SET", key, value], true),
            Call::Write { key, value: None, .. } => (vec![b"DEL", key], true),
            Call::GetMap { .. } | Call::Update { .. } => return unsent(KvError::invalid_argument("maps need gRPC")),
        };
        let mut connection = match self.connection(limit).await {
            Ok(connection) => connection,
            Err(error) => {
                sleep(BACK_OFF).await;
                return unsent(error);
            }
        };
        let sent = Instant::now();
        let silence = |code, why: String| Failed::from_error(&KvError::no_answer(code, why, is_write), is_write);
        let result = match timeout(limit, connection.call(&words)).await {
            Ok(Ok(reply)) => {
                self.idle().push(connection);
                answer(reply, is_write)
            }
            Ok(Err(error)) => {
                // The other connections have probably ended too, and each would cost another request.
                self.idle().clear();
                Err(silence(Code::Unavailable, format!("{}: {error}", self.address)))
            }
            Err(_) => Err(silence(Code::DeadlineExceeded, format!("{} did not reply in time", self.address))),
        };
        let once =
            |failed: Failed| Failed { is_retriable: failed.is_retriable && failed.status == Status::Fail, ..failed };
        Attempt { sent: Some(sent), result: result.map_err(once) }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn answer(reply: Reply, is_write: bool) -> Result<Answer, Failed> {
    let is_refusal = reply.is_refusal();
    let siblings = match reply {
        Reply::Error(message) => {
            return Err(Failed {
                status: if is_write && !is_refusal { Status::Info } else { Status::Fail },
                name: if is_refusal { "refused" } else { "error_reply" },
                is_censored: !is_refusal,
                is_retriable: message.starts_with("ERR not applied") || message.starts_with("UNAVAILABLE"),
                is_overdue: false,
                message: one_line(&message),
                replicas: None,
            });
        }
        Reply::Text(value) if !is_write => vec![Sibling { value, ..Sibling::default() }],
        _ => Vec::new(),
    };
    // Without a context, the next write of the session replaces whatever is there, as `SET` does.
    Ok(Answer { context: Bytes::new(), achieved: None, siblings, entries: None, by: None })
}

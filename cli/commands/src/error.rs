//! Why a command failed: the exit code, a sentence, and what to do about it.
//! Invariants: every failure ends the process with an `Exit`, and `--help` lists the codes of all.
//! Its message may quote anybody, but a terminal only shows them.
//! Not here: the message of a node's refusal (`driftkv_proto::error`).

mod admin;
mod refusal;

use std::io::ErrorKind;
use std::process::ExitCode;

use driftkv_proto::error::KvError;
use driftkv_proto::v1::ErrorCode;
use tonic::Code;

use crate::escape::lines;
use crate::program;
pub use refusal::{Refusal, refusal_hint};

/// The exit code of a failed command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Any reason that no other code covers. For a judge: something that was promised does not
    /// hold.
    Failed,
    /// The user should change the command or its input.
    Usage,
    /// The key has no live value.
    NotFound,
    /// It may work later, or through another node.
    Unavailable,
    /// The data does not allow it.
    Conflict,
    /// The credentials are missing or wrong, or give no right to this.
    Refused,
    /// A judge came to no verdict.
    Inconclusive,
    /// The input of a judge is wrong.
    BadInput,
}

/// A failed command, described for a person.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// The exit code of the process.
    pub exit: Exit,
    /// What happened.
    pub message: String,
    /// What to do about it; may be empty.
    pub hint: String,
}

impl Failure {
    /// A failure because the input is wrong.
    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(Exit::Usage, message)
    }

    /// A failure of something outside this program.
    pub fn failed(message: impl Into<String>) -> Self {
        Self::new(Exit::Failed, message)
    }

    /// A failure because no node answers, or too few.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::new(Exit::Unavailable, message)
    }

    /// A failure because the data does not allow it.
    pub fn conflict(message: impl Into<String>) -> Self {
        Self::new(Exit::Conflict, message)
    }

    /// A failure with any exit code.
    pub fn new(exit: Exit, message: impl Into<String>) -> Self {
        let message: String = message.into();
        Self { exit, message: lines(&message), hint: String::new() }
    }

    /// The same failure for a judge that came to no verdict. Its exit code must not be 1, because
    /// that says that the store broke a promise.
    pub fn without_verdict(self) -> Self {
        let exit = match self.exit {
            Exit::Usage | Exit::BadInput => Exit::BadInput,
            _ => Exit::Inconclusive,
        };
        Self { exit, ..self }
    }

    /// The same failure with advice.
    pub fn hint(self, hint: impl Into<String>) -> Self {
        let hint: String = hint.into();
        Self { hint: lines(&hint), ..self }
    }

    /// The same failure with more advice, below what it has.
    pub fn and_hint(self, more: &str) -> Self {
        let hint = format!("{}\n{more}", self.hint);
        self.hint(hint.trim_matches('\n'))
    }

    /// A failure to use a file or directory.
    pub fn io(path: &std::path::Path, error: &std::io::Error) -> Self {
        let (exit, what) = match error.kind() {
            ErrorKind::NotFound => (Exit::Usage, error.to_string()),
            ErrorKind::IsADirectory => (Exit::Usage, "is a directory; a file is needed".to_owned()),
            ErrorKind::InvalidData => (Exit::Usage, "is not text in UTF-8".to_owned()),
            _ => (Exit::Failed, error.to_string()),
        };
        Self::new(exit, format!("{}: {what}", path.display()))
    }

    /// A failed get, put or delete.
    pub fn kv(error: &KvError) -> Self {
        Self::new(exit_of(error), error.to_string()).hint(hint_of(error))
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        ExitCode::from(match exit {
            Exit::Failed => 1,
            Exit::Usage | Exit::Inconclusive => 2,
            Exit::NotFound => 3,
            Exit::Unavailable => 4,
            Exit::Conflict => 5,
            Exit::Refused => 6,
            Exit::BadInput => 64,
        })
    }
}

fn exit_of(error: &KvError) -> Exit {
    match error.code {
        // An unsecured node refuses the admin token like this, and scripts of earlier releases expect this code.
        ErrorCode::Unspecified if error.grpc == Code::Unauthenticated => Exit::Failed,
        ErrorCode::Unspecified if Refusal::of(error).is_some() => Exit::Refused,
        ErrorCode::Unauthenticated | ErrorCode::PermissionDenied => Exit::Refused,
        ErrorCode::InvalidArgument | ErrorCode::TooLarge | ErrorCode::BadContext | ErrorCode::RequestIdReused => {
            Exit::Usage
        }
        ErrorCode::ReplyTooLarge => Exit::Failed,
        ErrorCode::AlreadyExists | ErrorCode::TooManySiblings | ErrorCode::Conflict => Exit::Conflict,
        ErrorCode::Unspecified => match error.grpc {
            Code::InvalidArgument => Exit::Usage,
            _ if error.is_retriable() => Exit::Unavailable,
            _ => Exit::Failed,
        },
        ErrorCode::QuorumNotReached
        | ErrorCode::DeadlineExceeded
        | ErrorCode::Overloaded
        | ErrorCode::NotReady
        | ErrorCode::NotResponsible
        | ErrorCode::ShuttingDown
        | ErrorCode::DiskFull
        | ErrorCode::TooOld => Exit::Unavailable,
    }
}

/// Whether a damaged record is the cause. That has no code of its own, because earlier clients would not know it.
pub fn is_damage(error: &KvError) -> bool {
    error.code == ErrorCode::QuorumNotReached && error.message.contains("`driftkv damage`")
}

fn hint_of(error: &KvError) -> String {
    if let Some(refusal) = Refusal::of(error) {
        return refusal_hint(refusal);
    }
    let status = || program::command("status");
    let hint = match error.code {
        ErrorCode::BadContext => "Pass it exactly as a get or put of this key in this cluster printed it.",
        ErrorCode::AlreadyExists => {
            let flag = program::context_flag();
            return format!("Read it with `get`, then put with its {flag}, or use --intent overwrite-all.");
        }
        ErrorCode::Conflict => "`get` prints the newest value and its context.",
        ErrorCode::TooOld => "Allow a greater --max-age, or read with --mode linearizable.",
        ErrorCode::TooManySiblings => {
            return format!("Read it with `get`, then put the merged value with its {}.", program::context_flag());
        }
        _ if is_damage(error) => {
            let give_up = program::command("damage give-up");
            return format!(
                "A lost key fails its requests, and listings of its bucket, until `{give_up}` accepts the loss."
            );
        }
        ErrorCode::QuorumNotReached => {
            return format!(
                "`{}` shows which nodes are reachable. Without a leader, a lower -r or -w needs fewer nodes.",
                status()
            );
        }
        ErrorCode::DeadlineExceeded => {
            return format!("`{}` shows which nodes are reachable. A longer --timeout waits longer.", status());
        }
        // These reasons say what to do, and waiting would not help.
        ErrorCode::NotReady
            if ["has left", "a copy of", "rolled back"].iter().any(|why| error.message.contains(why)) =>
        {
            return format!("`{}` shows which nodes serve.", status());
        }
        ErrorCode::NotReady => {
            return format!("The node is starting, or was never bootstrapped. `{}` shows which.", status());
        }
        ErrorCode::Overloaded | ErrorCode::ShuttingDown => "Try again, perhaps through another node.",
        ErrorCode::DiskFull if error.is_over_quota() => {
            return format!("Reads and deletes go on. `{}` shows how much of each quota is used.", status());
        }
        ErrorCode::DiskFull if error.is_index_full() => {
            return format!("Reads, overwrites and deletes go on. `{}` shows which nodes are full.", status());
        }
        ErrorCode::DiskFull => {
            return format!("Reads and deletes go on. `{}` shows which node has how much space left.", status());
        }
        ErrorCode::RequestIdReused => "A --request-id is for repeating one put. Leave it out to write another value.",
        ErrorCode::Unspecified if error.is_retriable() => return program::is_it_up(),
        _ => "",
    };
    hint.to_owned()
}

#[cfg(test)]
mod tests {
    use super::{Exit, Failure};
    use driftkv_proto::error::KvError;
    use driftkv_proto::v1::{self, ErrorCode};
    use tonic::Code;

    fn exit(code: ErrorCode) -> Exit {
        Failure::kv(&KvError::from(v1::Error { code: code.into(), ..v1::Error::default() })).exit
    }

    #[test]
    fn each_refusal_has_its_documented_exit_code() {
        assert_eq!(exit(ErrorCode::BadContext), Exit::Usage);
        assert_eq!(exit(ErrorCode::TooLarge), Exit::Usage);
        assert_eq!(exit(ErrorCode::QuorumNotReached), Exit::Unavailable);
        assert_eq!(exit(ErrorCode::NotReady), Exit::Unavailable);
        assert_eq!(exit(ErrorCode::AlreadyExists), Exit::Conflict);
        assert_eq!(exit(ErrorCode::TooManySiblings), Exit::Conflict);
        assert_eq!(exit(ErrorCode::Unauthenticated), Exit::Refused);
        assert_eq!(exit(ErrorCode::PermissionDenied), Exit::Refused);
    }

    #[test]
    fn a_message_quotes_others_without_obeying_them() {
        let failure = Failure::failed("a\x1b[2J\nb").hint("c\u{9b}m");
        assert_eq!((failure.message.as_str(), failure.hint.as_str()), ("a\\u{1b}[2J\nb", "c\\u{9b}m"));
    }

    #[test]
    fn nobody_answering_is_unavailable_with_advice() {
        let failure = Failure::kv(&KvError::no_answer(Code::Unavailable, "connection refused", false));
        assert_eq!(failure.exit, Exit::Unavailable);
        assert!(failure.hint.contains("driftkv up"), "{}", failure.hint);
    }
}

//! The exit code and the advice for each error of `driftkv_admin`.
//! Not here: the sentences that say what happened (`driftkv_admin::Error`).

use driftkv_admin::Error;
use driftkv_proto::error::from_status;
use driftkv_proto::v1::ErrorCode;
use tonic::{Code, Status};

use super::{Exit, Failure, Refusal, exit_of, hint_of, refusal_hint};
use crate::program;
use crate::up::process::log_tail;

impl From<&Error> for Failure {
    fn from(error: &Error) -> Self {
        Self::new(exit(error), error.to_string()).hint(hint(error))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::from(&error)
    }
}

fn exit(error: &Error) -> Exit {
    match error {
        Error::Address(error) => exit_of(error),
        Error::Call { status, .. } => exit_of_call(status),
        Error::Nobody(errors) => most_informative(errors).map_or(Exit::Unavailable, exit),
        Error::DifferentClusters { .. } | Error::NoAdminPort { .. } => Exit::Usage,
        Error::Silent { .. }
        | Error::Late { .. }
        | Error::OutOfReach { .. }
        | Error::NoLayout { .. }
        | Error::NoProposer { .. }
        | Error::Overdue { .. } => Exit::Unavailable,
        Error::BrokenOff { .. }
        | Error::Restoring { .. }
        | Error::Displaced { .. }
        | Error::MixedDirectories { .. }
        | Error::NoMember { .. }
        | Error::EmptiedDirectory { .. }
        | Error::SwappedDirectory { .. }
        | Error::Moved { .. }
        | Error::DifferentLayouts => Exit::Failed,
    }
}

fn exit_of_call(status: &Status) -> Exit {
    let error = from_status(status, false);
    match error.grpc {
        // A full node has refused the request; it is not silent. The caller then takes the request
        // back from the other nodes.
        Code::ResourceExhausted if error.code == ErrorCode::Unspecified => Exit::Failed,
        Code::Unimplemented => Exit::Failed,
        // Another change of the layout came first.
        Code::Aborted => Exit::Conflict,
        _ => exit_of(&error),
    }
}

fn hint(error: &Error) -> String {
    let hint = match error {
        Error::Address(error) => return hint_of(error),
        Error::Call { status, .. } if status.code() == Code::Unimplemented => "Upgrade it, and repeat this.",
        Error::Call { .. } => {
            return Refusal::of_admin(error).map(refusal_hint).unwrap_or_default();
        }
        Error::NoAdminPort { .. } => {
            "--endpoint takes a client port, and --admin an admin port, which is usually the client port + 2."
        }
        Error::Nobody(errors) => return hint_for_all(errors),
        Error::Restoring { .. } if program::is_plugin() => "Finish the restore first.",
        Error::Restoring { .. } => {
            "Finish the restore first: run `driftkv restore` with all nodes. If the node is no copy, start it \
             without --restore."
        }
        Error::Displaced { .. } => "Nothing was changed.",
        Error::NoProposer { .. } => "A majority of the members must run with their data.",
        Error::Overdue { log: Some(log), .. } => return log_tail(log),
        Error::Overdue { log: None, .. } => {
            "Does it run, and can its admin port be reached from here? Its log may say more."
        }
        Error::MixedDirectories { .. } => "Put back the directories that belong together, or begin with empty ones.",
        Error::NoMember { .. } => "`driftkv layout add` makes a node a member.",
        Error::EmptiedDirectory { node, .. } | Error::SwappedDirectory { node, .. } => {
            return format!("Put the directory back. If it is lost, `driftkv layout replace {node}` copies its data.");
        }
        Error::Moved { .. } => {
            "Start it with the addresses at which others reach it (--advertise-peer), and repeat this. \
             If it has not moved, name it as the cluster knows it."
        }
        Error::DifferentLayouts => "Are all nodes of the same version?",
        Error::Silent { .. }
        | Error::Late { .. }
        | Error::OutOfReach { .. }
        | Error::BrokenOff { .. }
        | Error::NoLayout { .. }
        | Error::DifferentClusters { .. } => "",
    };
    hint.to_owned()
}

/// The error that speaks for all. While our credentials are refused, it does not matter that another node is down.
fn most_informative(errors: &[Error]) -> Option<&Error> {
    errors.iter().find(|error| exit(error) == Exit::Refused).or(errors.first())
}

fn hint_for_all(errors: &[Error]) -> String {
    if errors.iter().any(|error| matches!(error, Error::NoLayout { .. })) {
        return "`driftkv bootstrap` joins empty nodes into a cluster.".to_owned();
    }
    // A node that refuses has said what to do. Only silence needs a guess.
    most_informative(errors).filter(|error| exit(error) != Exit::Unavailable).map_or_else(program::is_it_up, hint)
}

#[cfg(test)]
mod tests {
    use driftkv_proto::error::to_status;
    use driftkv_proto::v1;

    use super::{Error, ErrorCode, Exit, Failure, Status};

    fn call(status: Status) -> Error {
        Error::Call { node: "demo-0".to_owned(), status }
    }

    #[test]
    fn a_node_that_is_full_refuses_and_is_not_silent() {
        let full = Failure::from(call(Status::resource_exhausted("8 experiments are active")));
        assert_eq!((full.exit, full.message.as_str()), (Exit::Failed, "demo-0 refuses: 8 experiments are active"));
        let overloaded = v1::Error { code: ErrorCode::Overloaded.into(), ..v1::Error::default() };
        assert_eq!(Failure::from(call(to_status(&overloaded))).exit, Exit::Unavailable, "later it may work");
    }

    #[test]
    fn the_advice_for_all_nodes_depends_on_why_they_failed() {
        let of = |errors| Failure::from(Error::Nobody(errors));
        let gone = || call(Status::unavailable("gone"));
        let old = of(vec![call(Status::unimplemented("what")), gone()]);
        assert!(old.exit == Exit::Failed && old.hint.starts_with("Upgrade it"), "{old:?}");
        assert!(of(vec![gone()]).hint.starts_with("Is the cluster up?"));
        let empty = of(vec![gone(), Error::NoLayout { node: "demo-1".to_owned() }]);
        assert!(empty.exit == Exit::Unavailable && empty.hint.contains("driftkv bootstrap"), "{empty:?}");
    }

    #[test]
    fn a_terminal_does_not_obey_the_messages_of_a_node() {
        assert_eq!(Failure::from(call(Status::aborted("\x1b[2J"))).message, "demo-0 refuses: \\u{1b}[2J");
    }
}

//! `driftkv inspect KEY`: what each node holds of one key.
//! All members are asked, because any of them may hold a hint. The command fails only if none shows anything.
//! Not here: comparing the replies (`driftkv_admin::inspect`), and the text for people (`inspect/text.rs`).

mod text;

use std::time::Duration;

use driftkv_admin::inspect::{Inspection, Outcome, Reply, ask_members};
use driftkv_admin::{self as admin, Error, RecordKind};
use driftkv_proto::v1::InspectRequest;

use crate::args::{InspectArgs, Output};
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::key::Key;
use crate::program;
use crate::style::{self, Paint};

/// How much later than the first node the others may answer.
const GRACE: Duration = Duration::from_secs(2);

/// Runs the command.
pub async fn run(args: &InspectArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let key = Key::new(&args.bucket, &args.key, args.key_base64)?;
    let request =
        InspectRequest { bucket: key.bucket.clone(), key: key.bytes.clone(), is_map: args.map, is_redis: args.redis };
    let layout = admin::layout(&endpoints.admin).await?;
    // The addresses of pods mean nothing on the machine of the plugin.
    let nodes = if program::is_plugin() { endpoints.admin.clone() } else { endpoints.all_nodes().await };
    let replies = ask_members(&layout.members, &nodes, &request, GRACE).await;
    if replies.iter().all(|(_, reply)| reply.is_err()) {
        return Err(nothing_shown(&key, RecordKind::of(args.map, args.redis), replies));
    }
    let inspection = Inspection::new(&layout, &request, &replies);
    match args.output {
        Output::Text => style::print(text::text(Paint::stdout(), &key, &inspection)),
        output => style::print_value(output, &serde_json::json!(inspection)),
    }
}

/// Why no node has shown anything. A refusal says more than the silence of other nodes.
fn nothing_shown(key: &Key, kind: RecordKind, replies: Vec<Reply>) -> Failure {
    let errors: Vec<Error> = replies.into_iter().filter_map(|(_, reply)| reply.err()).collect();
    let with = |outcome| errors.iter().find(|error| Outcome::of(error) == outcome);
    let get = match kind {
        RecordKind::Value => "get",
        RecordKind::Map => "map get",
        RecordKind::Redis => "redis get",
    };
    let instead = format!(
        "Meanwhile you can read the key, and see which nodes own it:\n  {}\n  {}",
        program::command(&format!("{get} {}", key.words())),
        program::command(&format!("ring {}{}", key.words(), kind.flag())),
    );
    if with(Outcome::Forbidden).is_some() {
        let how = match program::is_plugin() {
            true => "Set allowFaults: true in the spec of the KVCluster.",
            false => "Set allowFaults: true in the manifest (flag --allow-faults of driftkv-node), and restart them.",
        };
        return Failure::failed("the nodes do not show what they store, because they do not allow faults")
            .hint(format!("{how}\nLeave it off where data matters. {instead}"));
    }
    if with(Outcome::Old).is_some() {
        return Failure::failed("the nodes run an older release, which cannot show what it holds of a key")
            .hint(format!("Upgrade them, and repeat this. {instead}"));
    }
    with(Outcome::Refused).map_or_else(|| Failure::from(Error::Nobody(errors.clone())), Failure::from)
}

#[cfg(test)]
mod tests {
    use driftkv_proto::v1::Member;
    use tonic::Status;

    use super::{Error, Key, RecordKind, nothing_shown};
    use crate::error::Exit;

    #[test]
    fn a_refusal_says_more_than_a_node_that_is_down() {
        let key = Key { bucket: "b".to_owned(), bytes: "k".into() };
        let reply = |status| (Member::default(), Err(Error::Call { node: "n".to_owned(), status }));
        for (status, exit, words) in [
            (Status::unimplemented(""), Exit::Failed, "driftkv map get -b b k"),
            (Status::failed_precondition("without --allow-faults"), Exit::Failed, "allowFaults: true"),
            (Status::unavailable("gone"), Exit::Unavailable, "Is the cluster up?"),
        ] {
            let failure = nothing_shown(&key, RecordKind::Map, vec![reply(Status::unavailable("gone")), reply(status)]);
            assert!(failure.exit == exit && failure.hint.contains(words), "{failure:?}");
        }
    }
}

//! Sends one update of a map, and says what came of it.
//! Invariant: as text, stdout gets only the count of an increment. Remarks go to stderr.

use std::time::Duration;

use bytes::Bytes;
use driftkv_client::{Client, GetOptions, MapUpdate, PutOptions};
use driftkv_proto::v1::{MapReply, ReadMode};

use super::other;
use super::part::Part;
use super::read;
use crate::args::Output;
use crate::args::maps::UpdateArgs;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::key::Key;
use crate::style::{self, Paint};
use crate::{kv, show};

/// Follows the advice to repeat an increment with its request id.
const SOON: &str = "Do that within the cluster's `reapAfter`, which is 2m by default. Later, or without that id, \
                    it may count twice.";

/// What a command does to a map.
pub struct Edit {
    /// The changes.
    pub changes: MapUpdate,
    /// How long what they add lives.
    pub ttl: Option<Duration>,
    /// What the person is told.
    pub purpose: Purpose,
}

/// What an update is for.
pub enum Purpose {
    /// It adds to the counter of this name.
    Count(Bytes),
    /// It removes this part.
    Delete(Part),
    /// It does what this word says.
    Other(&'static str),
}

/// Runs the command.
pub async fn run(
    args: &UpdateArgs,
    Edit { changes, ttl, purpose }: Edit,
    endpoints: &Endpoints,
) -> Result<(), Failure> {
    let (key, options) =
        (Key::of(&args.key)?, kv::write_options(&args.key, args.r, args.w, args.request_id.as_deref())?);
    let client = kv::writer(&args.key, &args.regions, endpoints)?;
    let client = ttl.map_or_else(|| client.clone(), |ttl| client.with_ttl(ttl));
    let in_vain = match &purpose {
        Purpose::Delete(part) if !options.is_retry => in_vain(&endpoints.connect()?, &key, part, &options).await,
        _ => None,
    };
    let (in_vain, has_others) = in_vain.map_or((None, false), |(message, has_others)| (Some(message), has_others));
    if has_others {
        // The update could take entries that were not meant, such as a field with the empty name.
        return report(&key, args.key.output, &purpose, &MapReply::default(), in_vain);
    }
    let mut advice = kv::how_to_repeat(&options);
    if matches!(purpose, Purpose::Count(_)) {
        advice = format!("{advice}\n{SOON}");
    }
    let update = client.update_map(&key.bucket, key.bytes.clone(), changes, options);
    let reply = kv::unless_interrupted(update, &advice).await?.map_err(|error| match super::failure(&error) {
        failure if error.maybe_applied => kv::with_regions(failure.and_hint(&advice), &args.regions),
        failure => failure,
    })?;
    report(&key, args.key.output, &purpose, &reply, in_vain)
}

/// What to say if a short look finds nothing to delete, and whether the map has other entries. A person who has
/// misspelt the key should hear of it.
async fn in_vain(client: &Client, key: &Key, part: &Part, write: &PutOptions) -> Option<(String, bool)> {
    let options = GetOptions { mode: ReadMode::Monotonic, r: write.r, timeout: write.timeout };
    let entries = other::entries(client, key, &options).await.ok()?;
    if entries.iter().any(|entry| part.has(entry)) {
        return None;
    }
    let hint = other::instead_of_entries(client, key, &entries, "delete", &options).await;
    let message = Paint::stderr().yellow(&format!("nothing to delete: {}", part.absent(key)));
    Some((format!("{message}\n{hint}"), !entries.is_empty()))
}

fn report(
    key: &Key,
    output: Output,
    purpose: &Purpose,
    reply: &MapReply,
    in_vain: Option<String>,
) -> Result<(), Failure> {
    let (done, count) = match purpose {
        Purpose::Count(name) => ("counted", Some(reply.count(name))),
        Purpose::Delete(_) => ("deleted", None),
        Purpose::Other(done) => (*done, None),
    };
    let remarks = if output == Output::Text {
        count.map_or(Ok(()), |count| style::print(format!("{count}\n")))?;
        let expiries: String = reply.entries.iter().map(|entry| read::expires(Paint::stderr(), entry)).collect();
        in_vain.or_else(|| Some(expiries + &show::stored(reply.achieved, reply.was_applied, done)))
    } else {
        let mut fields = driftkv_json::fields(&driftkv_json::MapWritten::new(key.for_programs(), reply));
        fields.extend(count.map(|count| ("count".to_owned(), count.into())));
        style::print_value(output, &fields.into())?;
        in_vain
    };
    remarks.iter().for_each(|remarks| style::note(remarks.trim_end()));
    Ok(())
}

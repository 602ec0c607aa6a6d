//! `get`, `put` and `delete`: one request each, through any node that takes it.
//! The client of `driftkv_proto` retries at other nodes too, and keeps a write's request id while
//! it does.
//! Not here: how results look (`show`).

use std::io::IsTerminal;
use std::path::Path;

use bytes::Bytes;
use driftkv_client::{Client, GetOptions, PutOptions};
use driftkv_proto::error::KvError;
use driftkv_proto::v1::{Intent, ReadMode};

use crate::args::region::WaitFor;
use crate::args::{DeleteArgs, DeleteIntent, GetArgs, KeyArgs, Output, PutArgs, PutIntent, WriteArgs};
use crate::context::is_stdin;
use crate::endpoints::Endpoints;
use crate::error::{Exit, Failure};
use crate::key::Key;
use crate::maps::other;
use crate::signals::{Signals, end_with};
use crate::{context, program, show, style, token, transfer, value};

/// `driftkv get`.
pub async fn get(args: &GetArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let (key, output) = (Key::of(&args.key)?, args.key.output);
    let (client, options) = reader(args, endpoints)?;
    let reply = client.get(&key.bucket, key.bytes.clone(), options.clone()).await;
    let reply = reply.map_err(|error| Failure::kv(&error))?;
    let is_terminal = std::io::stdout().is_terminal();
    show::get(&key, output, &reply, is_terminal)?;
    match reply.siblings.len() {
        0 => {
            let hint = other::instead_of_value(&endpoints.connect()?, &key, "get", &options).await;
            Err(Failure::new(Exit::NotFound, show::not_found(&key, &reply)).hint(hint))
        }
        count @ 2.. if show::is_raw(output, is_terminal) => {
            let message = format!("the key has {count} siblings, but a pipe takes only one value");
            Err(Failure::conflict(message).hint(show::resolve_hint(&key, &reply)))
        }
        _ => Ok(()),
    }
}

/// `driftkv put`.
pub async fn put(args: &PutArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let intent = match args.intent {
        PutIntent::WithContext => Intent::WithContext,
        PutIntent::AddSibling => Intent::AddSibling,
        PutIntent::CreateOnly => Intent::CreateOnly,
        PutIntent::OverwriteAll => Intent::OverwriteAll,
    };
    let file = args.file.as_deref().map(Path::as_os_str);
    if is_stdin(args.value.as_deref().or(file)) && args.write.reads_stdin() {
        return Err(Failure::usage("stdin can bring the value or the context, but not both")
            .hint(format!("Put one of them into a file: `-f FILE` or {}-file FILE.", program::context_flag())));
    }
    let key = Key::of(&args.key)?;
    let options = options(&args.key, &args.write, intent)?;
    let (client, value) = (writer(&args.key, &args.write.regions, endpoints)?, read_value(args)?);
    let client = args.ttl.map_or_else(|| client.clone(), |ttl| client.with_ttl(ttl));
    let put = client.put(&key.bucket, key.bytes.clone(), value, options.clone());
    let reply = unless_interrupted(put, &how_to_repeat(&options))
        .await?
        .map_err(|error| with_regions(write_failure(&error, &options), &args.write.regions))?;
    show::put(&key, args.key.output, &reply, std::io::stdout().is_terminal())
}

/// `driftkv delete`.
pub async fn delete(args: &DeleteArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    if args.prefix.is_some() || args.all_keys {
        return transfer::delete::run(args, endpoints).await;
    }
    let intent = match args.intent {
        Some(DeleteIntent::WithContext) if !args.write.has_context() => {
            return Err(Failure::usage(format!("--intent with-context needs a {}", program::context_flag()))
                .hint("`get` prints it."));
        }
        Some(DeleteIntent::WithContext) => Intent::WithContext,
        Some(DeleteIntent::OverwriteAll) => Intent::OverwriteAll,
        None if args.write.has_context() => Intent::WithContext,
        None => Intent::OverwriteAll,
    };
    let key = Key::of(&args.key)?;
    let options = options(&args.key, &args.write, intent)?;
    let client = writer(&args.key, &args.write.regions, endpoints)?;
    let delete = client.delete(&key.bucket, key.bytes.clone(), options.clone());
    // The answer to a delete does not say whether there was a value, and a person who has misspelt the key should
    // hear of it.
    let (looker, look) =
        (endpoints.connect()?, GetOptions { mode: ReadMode::Monotonic, r: options.r, timeout: options.timeout });
    let is_plain = intent == Intent::OverwriteAll && !options.is_retry && args.key.output == Output::Text;
    let was_missing = is_plain && other::has_value(&looker, &key, &look).await == Some(false);
    let reply = unless_interrupted(delete, &how_to_repeat(&options)).await?.map_err(|error| {
        match with_regions(write_failure(&error, &options), &args.write.regions) {
            failure if error.message.contains("OVERWRITE_ALL") => failure
                .and_hint(&format!("Without {}, the command deletes whatever is there.", program::context_flag())),
            failure => failure,
        }
    })?;
    show::delete(&key, args.key.output, &reply, was_missing, std::io::stdout().is_terminal())?;
    if was_missing {
        other::instead_of_value(&looker, &key, "delete", &look).await.lines().for_each(style::note);
    }
    Ok(())
}

/// The client and the options for the read that `args` ask for.
pub fn reader(args: &GetArgs, endpoints: &Endpoints) -> Result<(Client, GetOptions), Failure> {
    let options = GetOptions { mode: args.mode.into(), r: args.r.unwrap_or(0), timeout: args.key.timeout };
    let client = client(&args.key, endpoints)?;
    Ok((args.max_age.map_or_else(|| client.clone(), |age| client.no_older_than(age)), options))
}

/// Waits for the answer to a write. A signal ends the process, but cannot take the request back, so the
/// person then gets `advice`.
pub async fn unless_interrupted<T>(write: impl Future<Output = T>, advice: &str) -> Result<T, Failure> {
    let mut signals = Signals::new()?;
    tokio::select! {
        answer = write => Ok(answer),
        () = signals.next() => end_with(&Failure::failed("interrupted; the write may still be applied").hint(advice)),
    }
}

/// The client for one request, which is traced if the flags say so.
pub fn client(key: &KeyArgs, endpoints: &Endpoints) -> Result<Client, Failure> {
    let client = endpoints.connect()?;
    if !key.trace {
        return Ok(client);
    }
    let (trace, traceparent) = token::new_trace();
    // Printed before the request, because the trace of a failed request is worth the most.
    style::note(&style::Paint::stderr().dim(&format!("trace {trace}")));
    client.traced(&traceparent).map_err(|error| Failure::kv(&error))
}

/// The client for one write, which waits for the `regions`.
pub fn writer(key: &KeyArgs, regions: &WaitFor, endpoints: &Endpoints) -> Result<Client, Failure> {
    Ok(client(key, endpoints)?.waiting_for(&regions.wait_for))
}

/// Adds advice to the `failure` of a write that may have waited in vain for other `regions`.
pub fn with_regions(failure: Failure, regions: &WaitFor) -> Failure {
    if regions.wait_for.is_empty() || failure.exit != Exit::Unavailable {
        return failure;
    }
    let (names, status) = (regions.wait_for.join(", "), program::command("region status"));
    failure.and_hint(&format!("If the write was applied here, it reaches {names} when the link works. See `{status}`."))
}

fn options(key: &KeyArgs, write: &WriteArgs, intent: Intent) -> Result<PutOptions, Failure> {
    if write.has_context() && intent != Intent::WithContext {
        return Err(Failure::usage(format!("a {} works with --intent with-context only", program::context_flag()))
            .hint("The other intents ignore it. Leave one of the two out."));
    }
    let options = write_options(key, write.r, write.w, write.request_id.as_deref())?;
    Ok(PutOptions { context: context::read(write)?, intent, ..options })
}

/// The options that all writes have. A write with a given request id is a retry.
pub fn write_options(key: &KeyArgs, r: Option<u32>, w: Option<u32>, id: Option<&str>) -> Result<PutOptions, Failure> {
    Ok(PutOptions {
        r: r.unwrap_or(0),
        w: w.unwrap_or(0),
        timeout: key.timeout,
        request_id: Some(id.map_or_else(|| Ok(token::new_request_id()), token::to_request_id)?),
        is_retry: id.is_some(),
        ..PutOptions::default()
    })
}

fn write_failure(error: &KvError, options: &PutOptions) -> Failure {
    let failure = Failure::kv(error);
    if error.maybe_applied { failure.and_hint(&how_to_repeat(options)) } else { failure }
}

/// The advice for a write whose outcome is not known.
pub fn how_to_repeat(options: &PutOptions) -> String {
    let id = token::of_request_id(options.request_id.as_deref().unwrap_or_default());
    format!("To repeat it safely, run it again with --request-id {id}")
}

fn read_value(args: &PutArgs) -> Result<Bytes, Failure> {
    value::read(args.value.as_deref(), args.file.as_deref())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::unix::ffi::OsStrExt;

    use super::{options, read_value, write_failure};
    use crate::args::{Command, PutArgs};
    use clap::Parser;
    use driftkv_proto::error::KvError;
    use driftkv_proto::v1::Intent;
    use tonic::Code;

    fn put(words: &[&str]) -> PutArgs {
        let args = ["driftkv", "put", "k", "v"].iter().chain(words);
        match Command::try_parse_from(args).unwrap() {
            Command::Put { args, .. } => args,
            other => unreachable!("{other:?}"),
        }
    }

    #[test]
    fn a_context_is_refused_where_it_would_be_ignored() {
        let args = put(&["--context", "AQID"]);
        assert_eq!(options(&args.key, &args.write, Intent::WithContext).unwrap().context, [1, 2, 3].as_slice());
        let failure = options(&args.key, &args.write, Intent::OverwriteAll).unwrap_err();
        assert!(failure.message.contains("with-context only"), "{}", failure.message);
    }

    #[test]
    fn a_value_is_the_bytes_that_the_shell_passed() {
        let value = std::ffi::OsStr::from_bytes(b"caf\xe9");
        let args = PutArgs { value: Some(value.to_owned()), ..put(&[]) };
        assert_eq!(read_value(&args).unwrap(), b"caf\xe9".as_slice());
    }

    #[test]
    fn a_value_that_no_cluster_takes_is_refused_with_the_limit_of_clusters() {
        let failure = read_value(&PutArgs { value: None, file: Some("/dev/zero".into()), ..put(&[]) }).unwrap_err();
        assert!(failure.hint.contains("1048576"), "{failure:?}");
        let failure = read_value(&PutArgs { value: None, file: Some("/no/where".into()), ..put(&[]) }).unwrap_err();
        assert_eq!(failure.hint, "");
    }

    #[test]
    fn a_given_request_id_is_a_retry_and_a_fresh_one_is_not() {
        let args = put(&["--request-id", "000102030405060708090a0b0c0d0e0f"]);
        assert!(options(&args.key, &args.write, Intent::WithContext).unwrap().is_retry);
        let args = put(&[]);
        let fresh = options(&args.key, &args.write, Intent::WithContext).unwrap();
        assert!(!fresh.is_retry && fresh.request_id.unwrap().len() == 16);
    }

    #[test]
    fn a_write_with_an_unknown_outcome_tells_how_to_repeat_it() {
        let args = put(&["--request-id", "000102030405060708090a0b0c0d0e0f"]);
        let options = options(&args.key, &args.write, Intent::WithContext).unwrap();
        let failure = |in_doubt| write_failure(&KvError::no_answer(Code::Unavailable, "gone", in_doubt), &options);
        assert!(failure(true).hint.ends_with("--request-id 000102030405060708090a0b0c0d0e0f"));
        assert!(!failure(false).hint.contains("--request-id"));
    }
}

//! `driftkv watch`: prints a key or its map now, and after each change.
//! Invariants: each state is written in one piece and flushed. A key without a value and one with siblings are
//! states like any other. To be stopped is success, and so is a reader that goes away.
//! Not here: waiting and retrying, which the client of `driftkv_proto` does.

use std::io::{self, IsTerminal};
use std::os::fd::AsFd;

use driftkv_client::GetOptions;
use driftkv_proto::client::WatchOptions;
use driftkv_proto::v1::watch_reply::Read;
use serde_json::json;
use tokio::io::Interest;
use tokio::net::unix::pipe;

use crate::args::{Output, WatchArgs};
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::key::Key;
use crate::maps::part::Part;
use crate::maps::{self, other};
use crate::signals::Signals;
use crate::{kv, program, show, style};

/// Runs the command.
pub async fn run(args: &WatchArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let mut signals = Signals::new()?;
    // This is a task of its own, because a write blocks for as long as the reader of a full pipe is stuck.
    tokio::spawn(async move {
        signals.next().await;
        std::process::exit(0);
    });
    tokio::select! {
        outcome = print_states(args, endpoints) => outcome,
        () = reader_gone() => Ok(()),
    }
}

async fn print_states(args: &WatchArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let (key, output) = (Key::of(&args.read.key)?, args.read.key.output);
    let (client, options) = kv::reader(&args.read, endpoints)?;
    let watch = WatchOptions { is_map: args.map, ..WatchOptions::default() };
    let mut watcher = client.watcher(&key.bucket, key.bytes.clone(), options.clone(), watch);
    for index in 0..args.count.unwrap_or(u64::MAX) {
        let reply = watcher.next().await.map_err(|error| maps::failure(&error))?;
        let read = reply.read.ok_or_else(|| Failure::failed("a node has answered the watch without a state"))?;
        let state = match output {
            Output::Text => as_text(&key, &read)?,
            Output::Json | Output::Yaml => for_programs(&key, output, &read)?.into_bytes(),
        };
        if !style::print_to_reader(state)? {
            break;
        }
        if index == 0 && output == Output::Text && matches!(&read, Read::Get(reply) if reply.siblings.is_empty()) {
            advise_map(&key, endpoints, &options).await?;
        }
    }
    Ok(())
}

/// What `get` or `map get` prints, and a newline that ends the state. Says on stderr if that is nothing else.
fn as_text(key: &Key, read: &Read) -> Result<Vec<u8>, Failure> {
    let is_terminal = io::stdout().is_terminal();
    let mut text = match read {
        Read::Get(reply) => {
            if reply.siblings.is_empty() {
                style::note(&show::not_found(key, reply));
            }
            show::get_as_text(key, reply, is_terminal)
        }
        Read::Map(reply) => {
            if reply.entries.is_empty() {
                style::note(&format!("not found: {}", Part::All.absent(key)));
            }
            maps::read::as_text(&Part::All, reply, is_terminal)?
        }
    };
    text.push(b'\n');
    Ok(text)
}

fn for_programs(key: &Key, output: Output, read: &Read) -> Result<String, Failure> {
    let value = match read {
        Read::Get(reply) => json!(driftkv_json::Read::new(key.for_programs(), reply)),
        Read::Map(reply) => json!(driftkv_json::MapRead::new(key.for_programs(), reply)),
    };
    style::one_for_programs(output, &value)
}

/// Names the flag for a key that has a map. Without it, a person would wait in vain for a counter to change.
async fn advise_map(key: &Key, endpoints: &Endpoints, options: &GetOptions) -> Result<(), Failure> {
    if other::entries(&endpoints.connect()?, key, options).await.is_ok_and(|entries| !entries.is_empty()) {
        let command = program::command(&format!("watch --map {}", key.words()));
        style::note(&format!("The key has a counter, set or map: {command}"));
    }
    Ok(())
}

/// Waits until nobody reads stdout any more. Otherwise `driftkv watch KEY | head -1` would end only after the
/// next change. The system reports nothing about a file, so then this waits for ever.
async fn reader_gone() {
    // Nothing is written through this handle, so it need not be a pipe, and stdout may go on blocking.
    let stdout = io::stdout().as_fd().try_clone_to_owned().and_then(pipe::Sender::from_owned_fd_unchecked);
    if let Ok(stdout) = stdout
        && stdout.ready(Interest::ERROR).await.is_ok_and(|ready| ready.is_error())
    {
        return;
    }
    std::future::pending::<()>().await;
}

//! `driftkv keys` and `export`, which read all keys page by page.
//! Invariant: the file of an export is whole or as it was before, however the command ends.
//! Not here: the lines of that file (`record`), and reading them back (`import`).

pub mod import;
mod record;
mod source;

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use driftkv_admin as admin;
use driftkv_client::Client;
use driftkv_proto::v1::{ListRequest, ListedKey};

use crate::args::Output;
use crate::args::transfer::{ExportArgs, KeysArgs, ListArgs};
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::input;
use crate::key::Key;
use crate::signals::Signals;
use crate::style::{self, count, name};
use record::Record;

/// `driftkv keys`.
pub async fn keys(args: &KeysArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let bucket = (!args.all_buckets).then(|| args.bucket.clone());
    let mut pages = Pages::open(&args.list, bucket, false, endpoints).await?;
    let mut left = args.limit.unwrap_or(usize::MAX);
    let line = |ListedKey { bucket, key, .. }| match args.output {
        Output::Text if args.all_buckets => Ok(format!("{}\t{}\n", name(bucket.as_bytes()), name(&key))),
        Output::Text => Ok(name(&key) + "\n"),
        output => style::one_for_programs(output, &Key { bucket, bytes: key }.json().into()),
    };
    while let Some(mut page) = pages.next().await? {
        page.truncate(left);
        left -= page.len();
        if !style::print_to_reader(page.into_iter().map(line).collect::<Result<String, _>>()?)? || left == 0 {
            break;
        }
    }
    Ok(())
}

/// `driftkv export`.
pub async fn export(args: &ExportArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let pages = Pages::open(&args.list, args.bucket.clone(), true, endpoints).await?;
    let keys = match args.file.as_deref().filter(|file| *file != Path::new(input::STDIN)) {
        None => pages.write(&mut std::io::stdout(), Path::new("stdout")).await?,
        // A device or a pipe must not be replaced by a file.
        Some(path) if path.exists() && !path.is_file() => {
            pages.write(&mut File::create(path).map_err(|error| Failure::io(path, &error))?, path).await?
        }
        Some(path) => write_whole(pages, path).await?,
    };
    let from = args.list.node.as_ref().map(|node| format!(" from the disk of {} alone", style::one_line(node)));
    style::note(&format!("exported {}{}", count(keys, "key"), from.unwrap_or_default()));
    Ok(())
}

/// Order: write beside the file, sync, rename, sync the directory.
async fn write_whole(pages: Pages, path: &Path) -> Result<u64, Failure> {
    let io = |error| Failure::io(path, &error);
    let target = fs::canonicalize(path).or_else(|_| std::path::absolute(path)).map_err(io)?;
    let directory = target.parent().unwrap_or(&target);
    let (opened, mut signals) = (File::open(directory).map_err(io)?, Signals::new()?);
    let mut draft = tempfile::Builder::new().prefix(".driftkv-export-").tempfile_in(directory).map_err(io)?;
    let keys = tokio::select! {
        keys = pages.write(&mut draft, path) => keys?,
        () = signals.next() => return Err(Failure::failed(format!("interrupted; {} was not written", path.display()))),
    };
    draft.as_file().sync_all().map_err(io)?;
    draft.persist(&target).map_err(|failed| io(failed.error))?;
    opened.sync_all().map_err(io)?;
    Ok(keys)
}

/// A listing that is under way.
struct Pages {
    client: Client,
    /// The request for the next page; `None` after the last one.
    request: Option<ListRequest>,
}

impl Pages {
    /// Lists one bucket, or all.
    async fn open(
        args: &ListArgs,
        bucket: Option<String>,
        with_values: bool,
        endpoints: &Endpoints,
    ) -> Result<Pages, Failure> {
        let addresses = match &args.node {
            Some(node) => vec![client_address(node, endpoints).await?],
            None => endpoints.clients()?.to_vec(),
        };
        let request = ListRequest {
            all_buckets: bucket.is_none(),
            bucket: bucket.unwrap_or_default(),
            with_values,
            r: args.r.unwrap_or(0),
            this_node_only: args.node.is_some(),
            ..ListRequest::default()
        };
        Ok(Pages {
            client: endpoints.connector.client(addresses).map_err(|error| Failure::kv(&error))?,
            request: Some(request),
        })
    }

    async fn next(&mut self) -> Result<Option<Vec<ListedKey>>, Failure> {
        let Some(request) = self.request.take() else { return Ok(None) };
        let reply = self.client.list(request.clone()).await.map_err(|error| match Failure::kv(&error) {
            failure if error.is_retriable() && !request.this_node_only => {
                failure.hint("If the cluster cannot serve any more, --node NODE reads what one running node has.")
            }
            failure => failure,
        })?;
        let page_token = reply.next_page_token;
        self.request = (!page_token.is_empty()).then_some(ListRequest { page_token, ..request });
        Ok(Some(reply.keys))
    }

    /// Writes one line for each key, and returns how many there are. `path` names `out` in failures.
    async fn write(mut self, out: &mut dyn Write, path: &Path) -> Result<u64, Failure> {
        let mut keys = 0;
        while let Some(page) = self.next().await? {
            keys += page.len() as u64;
            let lines: String = page.into_iter().map(|key| Record::from(key).line()).collect();
            out.write_all(lines.as_bytes()).and_then(|()| out.flush()).map_err(|error| Failure::io(path, &error))?;
        }
        Ok(keys)
    }
}

/// Where clients reach the node of this name.
async fn client_address(node: &str, endpoints: &Endpoints) -> Result<String, Failure> {
    let clients = endpoints.clients()?;
    let mut index = endpoints.admin.iter().position(|at| at.name == node);
    if index.is_none() && endpoints.admin.iter().any(|at| at.name == at.address) {
        let answers = admin::statuses(&endpoints.admin).await;
        if admin::awake(&answers).is_empty() {
            return Err(
                admin::Error::Nobody(answers.into_iter().filter_map(|(_, answer)| answer.err()).collect()).into()
            );
        }
        index = answers.iter().position(|(_, answer)| answer.as_ref().is_ok_and(|status| status.name == node));
    }
    // Client and admin ports were named in the same order, or cannot be matched.
    let address = index.filter(|_| clients.len() == endpoints.admin.len()).and_then(|index| clients.get(index));
    address
        .cloned()
        .ok_or_else(|| Failure::usage(format!("--node {node}: none of the nodes that were asked has this name")))
}

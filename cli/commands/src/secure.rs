//! `driftkv secure`: keeps the credentials of a secured cluster without Kubernetes. Each run asks the nodes, takes
//! one step towards the manifest, and says what the person must do before the next one.
//!
//! Invariants: a run that is refused changes nothing. One run at a time works on a directory.
//! Not here: the step (`state`), the question (`nodes`), the files (`store`) and the messages (`advice`).
//! `driftkv up` uses the first three too (`up/secured.rs`).

mod advice;
pub mod found;
pub mod nodes;
pub mod regions;
pub mod state;
pub mod store;

use std::fs::{self, File, TryLockError};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use driftkv_admin::AdminEndpoint;
use driftkv_operator::credentials::{KEYS_FILE, RedisEndpoint, Regions};
use driftkv_operator::manifest::{Manifest, TEXT_BYTES_MAX, parse_local_manifest};
use driftkv_operator::spec::{SecurityMode, SecuritySpec};
use driftkv_proto::REDIS_PORT;
use driftkv_proto::security::admins;
use driftkv_proto::security::folder::{ACCESS, CA};

use crate::args::SecureArgs;
use crate::endpoints::{self, Endpoints};
use crate::error::Failure;
use crate::{cluster_file, connector, input, style};
use found::{Found, Node};
use state::State;

const LOCK: &str = "keys.lock";
const UNCHANGED: &str = "Nothing was changed.";

/// Runs the command.
pub async fn run(args: &SecureArgs) -> Result<(), Failure> {
    let file = input::name(&args.file).display().to_string();
    let local = parse_local_manifest(&input::text(&args.file, TEXT_BYTES_MAX)?, &file, None);
    let manifest = local.map_err(|error| Failure::usage(error.to_string()).hint(UNCHANGED))?.manifest;
    let Some(spec) = &manifest.spec.security else {
        return Err(Failure::usage(format!("{file} has no `security`")).hint(
            "`security: {}` under `spec` asks for a secured cluster with one user. To turn security off,\n\
             set `mode: Optional` there, and later `mode: Disabled`. Nothing was changed.",
        ));
    };
    let (out, named) = (args.out.as_path(), Endpoints::named_admins(&args.endpoint, &args.admin)?);
    let address = args.address.as_deref().map(host_and_port).transpose()?;
    check_ours(out)?;
    // Order: the first credentials are made before the lock, because a refusal must not leave a directory behind.
    let first = if store::is_used(out) { None } else { Some(first(args, &manifest, spec, &named).await?) };
    let _lock = lock(out)?;
    let declared = manifest.spec.regions.as_slice();
    let (mut last, nodes) = match (store::load(out, &manifest.metadata.name, spec)?, first) {
        (None, Some(first)) => first,
        (stored, _) => {
            let is_replaced = stored.is_none();
            let mut last = stored.map_or_else(|| State::first(&manifest.metadata.name, spec, &[]), Ok)?;
            if let Some(address) = store::address(out).filter(|_| is_replaced) {
                (last.host, last.port) = address;
            }
            if args.admin_token_file.is_some() {
                style::note(
                    "--admin-token-file counts only in the first run. The nodes get the token in the folder admin.",
                );
            }
            check_mode(last.keys.mode(), spec.mode)?;
            let nodes = nodes::ask(&last, &named, manifest.spec.replicas).await?;
            if !is_replaced {
                check_credentials(out, &last, spec, Regions { declared, in_layout: None }, &nodes)?;
            }
            (last, nodes)
        }
    };
    if let Some(address) = address {
        (last.host, last.port) = address;
    }
    let in_layout = nodes::regions(&last, declared, &named).await;
    let state = last.next(spec, Regions { declared, in_layout: in_layout.as_ref() }, &nodes, state::now())?;
    let unfinished = |failure: Failure| failure.hint("Copy nothing yet. The same command finishes this step.");
    let redis = RedisEndpoint { port: REDIS_PORT, databases: manifest.spec.databases() };
    let mut changed = store::save(out, &state, spec, redis).map_err(unfinished)?;
    changed.extend(regions::save(out, &state, manifest.spec.region.as_deref()).map_err(unfinished)?);
    note_external(spec);
    state.keys.ineffective_default(manifest.spec.databases()).iter().for_each(|why| style::note(why));
    style::print_text(&advice::Run { out, spec, state: &state, nodes: &nodes, changed: &changed }.text())
}

/// The first state, and the unsecured nodes that it is for.
async fn first(
    args: &SecureArgs,
    manifest: &Manifest,
    spec: &SecuritySpec,
    named: &[AdminEndpoint],
) -> Result<(State, Vec<Node>), Failure> {
    let (name, out) = (&manifest.metadata.name, args.out.display());
    if spec.mode == SecurityMode::Disabled {
        return Err(Failure::usage(format!("{out} has no credentials, and `mode: Disabled` needs none"))
            .hint("To turn security off, give --out the directory of its credentials. Nothing was changed."));
    }
    let new = State::first(name, spec, &[])?;
    if named.is_empty() {
        return Ok((new, Vec::new()));
    }
    let nodes = nodes::ask(&new, named, manifest.spec.replicas).await?;
    if let Some(node) = nodes.iter().find(|node| matches!(node.found, Found::OtherCredentials)) {
        let why = format!("{} has credentials already, and they are not in {out}", node.name);
        return Err(Failure::usage(why).hint(format!(
            "Give --out the directory with their {KEYS_FILE}. If that is lost for good, run this without --endpoint.\n\
             That makes a new CA and new tokens, and requests fail until all nodes and applications have them.\n{UNCHANGED}"
        )));
    }
    if !nodes.iter().any(|node| matches!(node.found, Found::Unsecured)) {
        return Err(Failure::unavailable("no node answers, so it is unknown whether they have credentials or clients")
            .hint(
                "For a cluster that does not run yet, leave out --endpoint and DRIFTKV_ENDPOINTS. Nothing was changed.",
            ));
    }
    check_mode(SecurityMode::Disabled, spec.mode)?;
    let mut state = State::first(name, spec, &nodes)?;
    if let Some(file) = &args.admin_token_file {
        state.admin_token = kept_admin_token(file)?;
    }
    Ok((state, nodes))
}

/// The admin token of the unsecured cluster. One that secured nodes refuse would lock the administrator out.
fn kept_admin_token(file: &Path) -> Result<String, Failure> {
    let token = connector::admin_token(file)?;
    admins::tokens(vec![token.clone().into_bytes()], &[]).map_err(|why| {
        Failure::usage(format!("secured nodes would refuse --admin-token-file {}: {why}", file.display())).hint(
            "Write a new token into that file and into those of the nodes, which need no restart for it.\n\
             `openssl rand -hex 32` makes one. Nothing was changed.",
        )
    })?;
    Ok(token)
}

/// Refuses to change the CA or the tokens of a directory whose credentials no node knows. The nodes may be those of
/// another cluster, or the directory an old copy. A certificate that has ended is still renewed.
fn check_credentials(
    out: &Path,
    last: &State,
    spec: &SecuritySpec,
    regions: Regions<'_>,
    nodes: &[Node],
) -> Result<(), Failure> {
    let is_foreign = nodes.iter().any(|node| matches!(node.found, Found::OtherCredentials | Found::OtherToken))
        && !nodes.iter().any(|node| matches!(node.found, Found::Credentials { .. }));
    let (before, after) = (last.keys.node_files(), last.next(spec, regions, nodes, state::now())?.keys.node_files());
    if !is_foreign || [CA, ACCESS].into_iter().all(|name| before.get(name) == after.get(name)) {
        return Ok(());
    }
    Err(Failure::usage(format!("no node uses the credentials in {}", out.display())).hint(format!(
        "Give --out the newest directory of this cluster. If it is that one, and the nodes lack its files or their\n\
         certificate has ended, run this once without --endpoint and copy the folder `node`. {UNCHANGED}"
    )))
}

/// Refuses to skip `Optional`, as the API server does.
fn check_mode(now: SecurityMode, wanted: SecurityMode) -> Result<(), Failure> {
    let message = match (now, wanted) {
        (SecurityMode::Disabled, SecurityMode::Required) => {
            "the cluster is unsecured, and `Required` would cut off its clients"
        }
        (SecurityMode::Required, SecurityMode::Disabled) => {
            "the cluster is secured, and security is turned off only through `Optional`"
        }
        _ => return Ok(()),
    };
    Err(Failure::usage(message)
        .hint("Set `mode: Optional` under `security` first, and run this again. Nothing was changed."))
}

/// Refuses a directory that is not for these credentials.
fn check_ours(out: &Path) -> Result<(), Failure> {
    if out.join(cluster_file::NAME).exists() {
        return Err(Failure::usage(format!("{} is a data directory of `driftkv up`", out.display())).hint(
            "`driftkv up` keeps its credentials itself, and follows `security` in its manifest. Nothing was changed.",
        ));
    }
    let ours = [KEYS_FILE, store::STEP, store::NODE, store::ADMIN, store::USERS, regions::REGIONS];
    let is_used = store::is_used(out);
    // A new volume has lost+found, and a run that was killed may have left a draft.
    let is_foreign = |name: &str| {
        !(name == LOCK || name == "lost+found" || name.starts_with(".driftkv-") || (is_used && ours.contains(&name)))
    };
    let mut entries = fs::read_dir(out).into_iter().flatten().flatten();
    // Order: the mark is looked for last, because another run may write it meanwhile.
    if entries.any(|entry| is_foreign(&entry.file_name().to_string_lossy()))
        && !out.join(LOCK).exists()
        && !out.join(store::GENERATION).exists()
    {
        return Err(Failure::usage(format!("{}: this directory holds other things than credentials", out.display()))
            .hint(
                "Give --out the directory of the credentials, or one that is empty or absent. Nothing was changed.",
            ));
    }
    Ok(())
}

/// Makes the directory, and waits until no other run works on it. The lock ends with the returned file.
fn lock(out: &Path) -> Result<File, Failure> {
    store::make(out)?;
    let path = out.join(LOCK);
    let io = |error| Failure::io(&path, &error);
    let file = File::options().create(true).append(true).mode(0o600).open(&path).map_err(io)?;
    if let Err(TryLockError::WouldBlock) = file.try_lock() {
        style::note("waiting for another `driftkv secure` on this directory");
    }
    file.lock().map_err(io)?;
    Ok(file)
}

fn host_and_port(address: &str) -> Result<(String, u16), Failure> {
    let address = endpoints::parse(address, driftkv_proto::CLIENT_PORT)?;
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    Ok((host.trim_matches(['[', ']']).to_owned(), port.parse().unwrap_or_default()))
}

/// Says what takes the place of a Secret with an external certificate.
pub fn note_external(spec: &SecuritySpec) {
    if spec.external_secret.is_some() {
        style::note(
            "externalSecret counts only on Kubernetes. Here, put external.crt and external.key into the nodes' folder.",
        );
    }
}

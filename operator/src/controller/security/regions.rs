//! Copies what other regions have given to this one into the Secret of the nodes, which they read at each dial.
//! Invariants:
//! - A region keeps its files while its Secret is missing or incomplete, and while the spec lacks its entry.
//! - So does one that is being given up. Its Secret may be that of its successor already, and would make it seem lost.
//!
//! Not here: the tokens that this cluster gives to other regions (`credentials/regions.rs`).

use std::collections::BTreeSet;

use driftkv_proto::security::folder::{self, Files};
use k8s_openapi::api::core::v1::Secret;

use super::secrets::text;
use super::seen::Seen;
use super::{Step, decision};
use crate::controller::error::Error;
use crate::credentials::calling_files;
use crate::spec::RegionSpec;

impl Step<'_> {
    /// The files with which the nodes call other regions. `node`: their Secret as it is now.
    pub(super) async fn calling_files(&mut self, node: Option<&Secret>) -> Files {
        let mut files = kept(node);
        let regions = decision::regions(self.cluster, self.seen.as_ref());
        let dropped: BTreeSet<String> = names(&files).filter(|name| !regions.includes(name)).collect();
        dropped.iter().for_each(|name| remove(&mut files, name));
        for region in &self.cluster.spec.regions {
            if is_leaving(region, self.seen.as_ref()) && names(&files).any(|name| name == region.name) {
                continue;
            }
            let Some(secret) = &region.secret else {
                remove(&mut files, &region.name);
                continue;
            };
            match self.secrets.get(secret).await {
                Ok(found) => match self.read_given(region, secret, found.as_ref()) {
                    Ok(given) => files.0.extend(given.0),
                    Err(problem) => self.outcome.region_secret_problems.push(problem),
                },
                Err(error @ Error::Forbidden { .. }) => self.outcome.region_secret_problems.push(error.to_string()),
                Err(error) => drop(self.fail(error)),
            }
        }
        files
    }

    /// Errors: a message for the condition Shared.
    fn read_given(&self, region: &RegionSpec, name: &str, found: Option<&Secret>) -> Result<Files, String> {
        let what = match found.map(|found| calling_files(&region.name, &content(found))) {
            Some(Ok(files)) => return Ok(files),
            Some(Err(key)) => format!("has no {key}"),
            None => "does not exist".to_owned(),
        };
        let (here, there) = (self.cluster.spec.region.as_deref().unwrap_or_default(), &region.name);
        Err(format!(
            "Secret {name} {what}. Run `kubectl driftkv region secret {here} --name {name}` in {there}, and apply its \
             output in the namespace {} here.",
            self.names.namespace
        ))
    }
}

/// The files for other regions that the Secret of the nodes has.
pub(super) fn kept(node: Option<&Secret>) -> Files {
    let mut files = node.map(content).unwrap_or_default();
    let wanted: BTreeSet<String> = names(&files).flat_map(|name| folder::of_region(&name)).collect();
    files.0.retain(|file, _| wanted.contains(file));
    files
}

fn content(secret: &Secret) -> Files {
    let keys = secret.data.iter().flat_map(|data| data.keys());
    Files(keys.filter_map(|key| Some((key.clone(), text(secret, key)?.to_owned()))).collect())
}

/// The regions that have one of `files`. The name of a file has that of its region between a hyphen and a dot.
fn names(files: &Files) -> impl Iterator<Item = String> {
    files.0.keys().filter_map(|file| {
        let (name, _) = file.split_once('-')?.1.split_once('.')?;
        folder::of_region(name).contains(file).then(|| name.to_owned())
    })
}

fn remove(files: &mut Files, region: &str) {
    files.0.retain(|file, _| !folder::of_region(region).contains(file));
}

/// Whether the cluster in `gone` may still be the one that the nodes call.
fn is_leaving(region: &RegionSpec, seen: Option<&Seen<'_>>) -> bool {
    let layout = seen.and_then(|seen| seen.layout);
    region
        .gone_id()
        .is_some_and(|id| layout.is_none_or(|layout| driftkv_admin::regions::with_id(layout, &id).is_some()))
}

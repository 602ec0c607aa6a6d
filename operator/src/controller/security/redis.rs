//! Chooses the database in a user's `redis-url`.
//! Invariants: the URL gets a database only when every pod has it. The Secret remembers the first one, so a manifest
//! that lacks it for a while moves no application for good.

use driftkv_proto::REDIS_PORT;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use super::Step;
use super::annotation::annotate;
use super::secrets::text;
use crate::controller::error::Error;
use crate::controller::reason::Reason;
use crate::credentials::{ClusterCredentials, REDIS_URL, RedisEndpoint, database_in};
use crate::spec::DatabaseSpec;

/// The annotation of a user's Secret with the number of its database.
const ANNOTATION_DATABASE: &str = "driftkv.io/redis-database";

impl Step<'_> {
    /// The URL for `user`, whose Secret is `found` now.
    pub(super) fn redis_url(
        &self,
        credentials: &ClusterCredentials,
        user: &str,
        found: Option<&Secret>,
    ) -> Option<String> {
        let (host, current) = (self.names.client_host(), found.and_then(in_url));
        let preferred: Vec<u32> = found.and_then(remembered).into_iter().chain(current).collect();
        let url = |databases: &[DatabaseSpec]| {
            credentials.redis_url(user, &host, RedisEndpoint { port: REDIS_PORT, databases }, &preferred)
        };
        let mut databases = self.cluster.spec.databases().to_vec();
        let wanted = url(&databases)?;
        let is_served = |number| self.seen.as_ref().is_some_and(|seen| seen.databases.contains(&number));
        if database_in(&wanted).is_some_and(is_served) {
            return Some(wanted);
        }
        databases.retain(|database| Some(database.number) == current);
        url(&databases)
    }

    /// Notes the database in `url` if the spec alone would give `user` another one.
    pub(super) fn note_kept_database(&mut self, credentials: &ClusterCredentials, user: &str, url: Option<&str>) {
        let kept = url.and_then(database_in).filter(|number| Some(*number) != self.database_by_spec(credentials, user));
        self.outcome.kept_databases.extend(kept.map(|number| (user.to_owned(), number)));
    }

    /// The first entry of a `defaultFor` that has no effect.
    pub(super) fn refused_default(&self, credentials: &ClusterCredentials) -> Option<Error> {
        let why = credentials.ineffective_default(self.cluster.spec.databases())?;
        Some(Error::Declined { reason: Reason::InvalidSpec, why })
    }

    fn database_by_spec(&self, credentials: &ClusterCredentials, user: &str) -> Option<u32> {
        credentials.redis_database(user, self.cluster.spec.databases(), &[])
    }
}

/// Notes the database of the URL that `wanted` had as `found`, or has now.
pub(super) fn remember_database(wanted: &mut Secret, found: Option<&Secret>, is_in_spec: bool) {
    let number = in_url(wanted)
        .filter(|_| is_in_spec)
        .or_else(|| remembered(wanted))
        .or_else(|| in_url(found?))
        .or_else(|| in_url(wanted));
    annotate(wanted, ANNOTATION_DATABASE, number.map(|number| number.to_string()));
}

fn remembered(secret: &Secret) -> Option<u32> {
    secret.annotations().get(ANNOTATION_DATABASE)?.trim().parse().ok()
}

fn in_url(secret: &Secret) -> Option<u32> {
    database_in(text(secret, REDIS_URL)?)
}

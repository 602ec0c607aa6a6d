//! Takes the place of `secured` in a build without the feature `secure`, such as the demo's, which cannot make
//! credentials.
//! Invariant: such a build never runs a cluster unsecured that should be secured.

use std::path::{Path, PathBuf};

use driftkv_client::Connector;
use driftkv_operator::spec::SecurityMode;

use super::plan::Plan;
use crate::error::Failure;

/// The absence of credentials.
pub struct Security;

impl Security {
    /// Refuses a manifest or a directory that needs credentials.
    pub fn prepare(plan: &Plan) -> Result<Security, Failure> {
        let wants_credentials = plan.spec.security.as_ref().is_some_and(|spec| spec.mode != SecurityMode::Disabled);
        if wants_credentials || plan.has_secured_node() { Err(unable()) } else { Ok(Security) }
    }

    /// Takes no tokens from other regions.
    pub fn beside(self, _: &[(String, PathBuf)]) -> Security {
        self
    }

    /// Has the nodes of `plan` reached without TLS.
    pub fn apply(&self, plan: &mut Plan) -> Result<(), Failure> {
        plan.reach_with(&Connector::default());
        Ok(())
    }

    /// Says that the cluster is unsecured.
    pub fn message(&self, _: &Plan) -> String {
        super::UNSECURED.to_owned()
    }

    /// Never returns.
    pub async fn follow(&mut self, _: &Plan, _: Option<&Path>) {
        std::future::pending().await
    }
}

/// Why this build does not do what needs credentials.
pub fn unable() -> Failure {
    Failure::usage("this driftkv was built without the credentials of secured clusters")
        .hint("`make up` builds all of it, and so does `cargo build -p driftkv`. Nothing was started.")
}

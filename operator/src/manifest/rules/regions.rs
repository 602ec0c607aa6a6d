//! The rules of a manifest about other regions. Those that nodes have too come from `driftkv_config::regions`.

use std::collections::BTreeSet;

use driftkv_config::redis::Databases;
use driftkv_config::regions::{ADDRESS_BYTES_MAX, NAME_BYTES_MAX, RegionError};

use super::{NAME_MAX, Problems, TOKENS_MAX};
use crate::manifest::patterns::{is_address, is_domain, is_label};
use crate::spec::{DatabaseSpec, KVClusterSpec, RegionSpec};

const NAME_ALLOWED: &str = "a name of a-z and 0-9, with - only in between, 1 to 32 characters";

impl Problems {
    pub(super) fn regions(&mut self, spec: &KVClusterSpec) {
        let before = self.0.len();
        self.text("spec.region", spec.region.as_deref(), NAME_BYTES_MAX, is_label, NAME_ALLOWED);
        let mut seen = BTreeSet::new();
        for (index, region) in spec.regions.iter().enumerate() {
            self.check(seen.insert(&region.name), || format!("spec.regions has {:?} twice", region.name));
            self.region(index, region);
        }
        for (index, bucket) in spec.buckets.iter().enumerate() {
            let (field, mut seen) = (format!("spec.buckets[{index}].regions"), BTreeSet::new());
            for name in &bucket.regions {
                self.text(&field, Some(name), NAME_BYTES_MAX, is_label, NAME_ALLOWED);
                self.check(seen.insert(name), || format!("{field} has {name:?} twice"));
            }
        }
        let names_others = !spec.regions.is_empty() || spec.buckets.iter().any(|bucket| !bucket.regions.is_empty());
        self.check(spec.region.is_some() || !names_others, || {
            "spec.region is missing; a cluster that names other regions needs a name of its own, such as eu".to_owned()
        });
        // The rules of the nodes would repeat what was found so far.
        if self.0.len() == before {
            self.declaration(spec);
        }
    }

    fn region(&mut self, index: usize, region: &RegionSpec) {
        let RegionSpec { name, address, secret, tokens, gone } = region;
        let field = |name: &str| format!("spec.regions[{index}].{name}");
        self.text(&field("name"), Some(name), NAME_BYTES_MAX, is_label, NAME_ALLOWED);
        let allowed = "HOST:PORT, such as kv.us.example.com:7400";
        self.text(&field("address"), Some(address), ADDRESS_BYTES_MAX, is_address, allowed);
        let allowed = "the name of a Secret (a-z and 0-9, with - and . only in between)";
        self.text(&field("secret"), secret.as_deref(), NAME_MAX, is_domain, allowed);
        let numbers: BTreeSet<&u32> = tokens.iter().filter(|number| **number > 0).collect();
        self.check(tokens.len() <= TOKENS_MAX && numbers.len() == tokens.len(), || {
            let field = field("tokens");
            format!("{field} is {tokens:?}; allowed are up to {TOKENS_MAX} different numbers above 0, such as [1, 2]")
        });
        if let Some(gone) = gone.as_ref().filter(|_| region.gone_id().is_none()) {
            let field = field("gone");
            self.0.push(format!(
                "{field} is {gone:?}; allowed is the cluster id of that region, as `driftkv region status` shows it"
            ));
        }
    }

    fn declaration(&mut self, spec: &KVClusterSpec) {
        let Some(declaration) = spec.declaration() else { return };
        match declaration.check(&spec.into()) {
            // The rules of buckets report these.
            Ok(()) | Err(RegionError::BucketName { .. } | RegionError::TooManyBuckets(_)) => {}
            Err(error) => self.0.push(format!("spec.regions: {error}")),
        }
        let databases = Databases::new(spec.databases().iter().map(DatabaseSpec::for_rules).collect(), &spec.into());
        let error = databases.ok().and_then(|databases| declaration.check_databases(&databases).err());
        self.0.extend(error.map(|error| format!("spec.redis: {error}")));
    }
}

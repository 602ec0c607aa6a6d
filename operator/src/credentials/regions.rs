//! The tokens that a cluster gives to other regions, and the files with which its nodes call them.
//!
//! Invariants:
//! - A region that shares a bucket keeps its token although the manifest lacks its entry.
//! - The newest token of a region is revoked only by a manifest that names a newer one. So an old manifest cuts no link.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_proto::security::folder::{self, Files};
use driftkv_proto::security::{User, region_user};

use super::{ClusterCredentials, Holder};
use crate::spec::{RegionSpec, UserSpec};

/// The regions that may call a cluster. The default changes nothing about them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Regions<'a> {
    /// `spec.regions`.
    pub declared: &'a [RegionSpec],
    /// The names of the regions in the layout. `None`: the layout is not known, so every region keeps its token.
    pub in_layout: Option<&'a BTreeSet<String>>,
}

impl Regions<'_> {
    /// Whether the cluster still deals with `region`, or may do so.
    pub fn includes(&self, region: &str) -> bool {
        self.declared.iter().any(|declared| declared.name == region)
            || self.in_layout.is_none_or(|names| names.contains(region))
    }
}

impl ClusterCredentials {
    /// The names of the regions that have a token.
    pub fn regions(&self) -> impl Iterator<Item = &str> {
        self.regions.iter().map(|holder| holder.name.as_str())
    }

    /// What this cluster gives to each other region, by its name: `ca.crt` and `token`.
    ///
    /// A region has no files until all nodes accept its token. [`calling_files`] turns them into files for its nodes.
    pub fn region_files(&self) -> BTreeMap<String, Files> {
        let files = |region: &Holder| {
            let token = region.tokens.get(&region.given?)?.clone();
            Some((region.name.clone(), Files::from([(folder::CA, self.ca_pem()), (folder::TOKEN, token)])))
        };
        self.regions.iter().filter_map(files).collect()
    }

    /// The holders are sorted by name, so that the order of the manifest changes no folder.
    pub(super) fn follow_regions(&mut self, regions: Regions<'_>) {
        let kept = self.regions.iter().filter(|holder| regions.includes(&holder.name)).cloned();
        let declared = regions.declared.iter().map(|region| self.region_holder(region));
        let by_name: BTreeMap<String, Holder> =
            kept.chain(declared).map(|holder| (holder.name.clone(), holder)).collect();
        self.regions = by_name.into_values().collect();
    }

    fn region_holder(&self, region: &RegionSpec) -> Holder {
        let known = self.regions.iter().find(|holder| holder.name == region.name);
        if let Some(known) = known.filter(|known| region.tokens.iter().max() < known.tokens.keys().max()) {
            return known.clone();
        }
        let (name, read, write) = (region.name.clone(), Vec::new(), Vec::new());
        let tokens = if region.tokens.is_empty() { vec![1] } else { region.tokens.clone() };
        Holder::next(known, &UserSpec { name, read, write, tokens, max_keys: None, max_bytes: None })
    }

    /// The users as whom the other regions call.
    pub(super) fn region_users(&self) -> impl Iterator<Item = User> {
        self.regions.iter().map(|holder| User { name: region_user(&holder.name), ..holder.for_nodes() })
    }
}

/// The two files for our nodes' folder with which they call `region`. `given`: what that region has given to us.
///
/// They do not change the folder's hash. Errors: the name of a file that `given` lacks.
pub fn calling_files(region: &str, given: &Files) -> Result<Files, &'static str> {
    let file = |(ours, theirs): (String, &'static str)| {
        let text = given.get(theirs).filter(|text| !text.trim().is_empty());
        Ok((ours, text.ok_or(theirs)?.to_owned()))
    };
    let files = folder::of_region(region).into_iter().zip([folder::CA, folder::TOKEN]).map(file);
    files.collect::<Result<_, _>>().map(Files)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]

    use driftkv_proto::security::folder::{ACCESS, TOKEN};
    use driftkv_proto::security::{Access, token_hash};
    use serde_json::{from_value, json};

    use super::*;
    use crate::credentials::{Report, Uses};
    use crate::spec::SecuritySpec;

    const NOW: u64 = 1_800_000_000;

    /// One step, while the only node uses the folder of `last`.
    fn next(last: &ClusterCredentials, tokens: Option<&[u32]>, in_layout: Option<&[&str]>) -> ClusterCredentials {
        let entry = |tokens| from_value(json!({"name": "us", "address": "kv:1", "tokens": tokens})).unwrap();
        let declared: Vec<RegionSpec> = tokens.into_iter().map(entry).collect();
        let in_layout = in_layout.map(|names| names.iter().map(|name| (*name).to_owned()).collect());
        let regions = Regions { declared: &declared, in_layout: in_layout.as_ref() };
        let reports = [Report { name: "n".to_owned(), has_folder: true, uses: Uses::Folder(last.folder_hash()) }];
        let last = ClusterCredentials::from_text(&last.to_text()).unwrap();
        ClusterCredentials::next_with_regions(Some(&last), &SecuritySpec::default(), regions, &[], NOW, &reports)
            .unwrap()
    }

    fn alone() -> ClusterCredentials {
        ClusterCredentials::next(None, &SecuritySpec::default(), &[], NOW, &[]).unwrap()
    }

    fn settled(last: &ClusterCredentials, tokens: &[u32]) -> ClusterCredentials {
        next(&next(last, Some(tokens), None), Some(tokens), None)
    }

    fn token(credentials: &ClusterCredentials) -> String {
        credentials.region_files()["us"].get(TOKEN).unwrap().to_owned()
    }

    fn accepts(credentials: &ClusterCredentials, token: &str) -> bool {
        let access: Access = serde_json::from_str(credentials.node_files().get(ACCESS).unwrap()).unwrap();
        let mut users = access.users.iter().filter(|user| user.name == "region:us");
        users.any(|user| {
            user.read.is_empty()
                && user.write.is_empty()
                && user.tokens.iter().any(|known| known.sha256 == token_hash(token.as_bytes()))
        })
    }

    #[test]
    fn a_region_gets_its_token_when_all_nodes_accept_it_and_is_no_user() {
        assert!(!alone().to_text().contains("regions"));
        let offered = next(&alone(), Some(&[]), None);
        assert!(offered.region_files().is_empty());
        let given = next(&offered, Some(&[]), None);
        assert!(accepts(&offered, &token(&given)));
        assert_eq!((given.users().len(), given.user_files("", 0).len()), (1, 1));
    }

    #[test]
    fn a_token_is_replaced_in_two_steps_and_an_old_manifest_does_not_undo_that() {
        let first = settled(&alone(), &[]);
        assert_eq!(token(&next(&first, Some(&[1, 2]), None)), token(&first));
        let both = settled(&first, &[1, 2]);
        assert!(token(&both) != token(&first) && accepts(&both, &token(&first)));
        let second = settled(&both, &[2]);
        assert!(accepts(&second, &token(&both)) && !accepts(&second, &token(&first)));
        assert_eq!([settled(&second, &[]), settled(&second, &[1])], [second.clone(), second]);
    }

    #[test]
    fn a_region_loses_its_token_only_when_neither_spec_nor_layout_has_it() {
        let linked = settled(&alone(), &[]);
        assert_eq!([next(&linked, None, None), next(&linked, None, Some(&["us"]))], [linked.clone(), linked.clone()]);
        assert!(!accepts(&next(&linked, None, Some(&[])), &token(&linked)));
    }

    #[test]
    fn what_one_region_gives_becomes_two_files_of_the_other() {
        let mut given = settled(&alone(), &[]).region_files()["us"].clone();
        let files = calling_files("eu", &given).unwrap();
        assert_eq!(folder::of_region("eu").map(|name| files.get(&name)), [given.get(folder::CA), given.get(TOKEN)]);
        given.0.insert(TOKEN.to_owned(), "\n".to_owned());
        assert_eq!(calling_files("eu", &given), Err(TOKEN));
    }
}

//! Finds out whether this node still trusts a CA that another region has replaced.
//!
//! The link works then, because that region shows its new CA with a signature of the old one. But a stolen key of
//! the old CA is still accepted here, and the link breaks after three more replacements.

use std::path::{Path, PathBuf};
use std::time::Duration;

use driftkv_proto::security::folder::{self, Files};
use driftkv_proto::security::tls::{self, Tls};
use rand::seq::IteratorRandom;
use tokio::net::lookup_host;
use tokio::time::{sleep, timeout};
use webpki::EndEntityCert;

use crate::security::Security;

const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Keeps `security` informed about one region. It never ends.
pub(super) async fn watch(security: Option<(Security, PathBuf)>, region: String, address: String) {
    let Some((security, folder)) = security else { return std::future::pending().await };
    security.note_region_ca(&region, false);
    loop {
        if let Ok(Some(is_outdated)) = timeout(CHECK_INTERVAL, check(&folder, &region, &address)).await {
            security.note_region_ca(&region, is_outdated);
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// `None`: the region cannot be reached, which its link reports.
async fn check(folder: &Path, region: &str, address: &str) -> Option<bool> {
    let (folder, [name, _]) = (folder.to_owned(), folder::of_region(region));
    let read = tokio::task::spawn_blocking(move || tls::roots(Files::read(&folder, &[&name]).ok()?.get(&name)?).ok());
    let roots = read.await.ok()??;
    let target = lookup_host(address).await.ok()?.choose(&mut rand::rng())?;
    let chain = Tls::new(roots.clone(), None).ok()?.chain_of(target).await.ok()?;
    let mut successors = chain.iter().skip(1).filter_map(|link| EndEntityCert::try_from(link).ok());
    Some(
        successors
            .any(|it| it.issuer() != it.subject() && roots.roots.iter().any(|root| *root.subject == *it.issuer())),
    )
}

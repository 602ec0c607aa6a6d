//! A shopping cart that loses no item, although two devices write it without knowing of each other.
//!
//! Start a cluster with `driftkv up`, then run
//! `cargo run -p driftkv-client --example cart -- 127.0.0.1:7400`.
//! For a closed cluster, name a user's folder instead of an address, as in
//! `DRIFTKV_CREDENTIALS=.driftkv/users/shop cargo run -p driftkv-client --example cart`.

use std::collections::BTreeSet;
use std::error::Error;
use std::path::PathBuf;

use driftkv_client::{Bytes, Client, Connector, Credentials, GetOptions, PutOptions, UpdateOptions, update};

const BUCKET: &str = "carts";
const KEY: &str = "ada";

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder = std::env::var_os("DRIFTKV_CREDENTIALS").map(PathBuf::from);
    let client = connect(std::env::args().skip(1).collect(), folder)?;
    for line in shop(&client).await? {
        println!("{line}");
    }
    Ok(())
}

/// A client of `endpoints`. A closed cluster needs the `folder` of a user, which has an address too.
pub fn connect(mut endpoints: Vec<String>, folder: Option<PathBuf>) -> Result<Client, Box<dyn Error>> {
    let mut connector = Connector::default();
    if let Some(folder) = folder {
        let credentials = Credentials::from_folder(folder)?;
        if endpoints.is_empty() {
            endpoints.extend(credentials.address());
        }
        connector = connector.with_credentials(credentials);
    }
    Ok(connector.client(endpoints)?)
}

/// Fills the cart. Returns what it held before and after the merge.
pub async fn shop(client: &Client) -> Result<[String; 2], Box<dyn Error>> {
    // Neither put has a context, so neither replaces the other. The key then has two siblings.
    client.put(BUCKET, KEY, "apples", PutOptions::default()).await?;
    client.put(BUCKET, KEY, "bread", PutOptions::default()).await?;
    let before = show(client).await?;
    update(client, BUCKET, KEY, UpdateOptions::default(), |siblings| add(siblings, "cheese")).await?;
    Ok([before, show(client).await?])
}

/// A cart with the items of all siblings, and one more.
fn add(siblings: &[Bytes], item: &str) -> Result<String, Box<dyn Error>> {
    let mut items = BTreeSet::from([item]);
    for sibling in siblings {
        items.extend(str::from_utf8(sibling)?.split(','));
    }
    Ok(Vec::from_iter(items).join(","))
}

async fn show(client: &Client) -> Result<String, Box<dyn Error>> {
    let reply = client.get(BUCKET, KEY, GetOptions::default()).await?;
    let mut carts: Vec<_> = reply.siblings.iter().map(|sibling| String::from_utf8_lossy(&sibling.value)).collect();
    carts.sort();
    Ok(carts.join(" | "))
}

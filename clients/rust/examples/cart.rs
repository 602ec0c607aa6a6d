//! A shopping cart as a map. Two devices change it at once. No item is lost, and none comes back.
//!
//! Start a cluster with `driftkv up`, then run
//! `cargo run -p driftkv-client --example cart -- 127.0.0.1:7400`.
//! For a secured cluster, name a user's folder instead of an address, as in
//! `DRIFTKV_CREDENTIALS=.driftkv/users/shop cargo run -p driftkv-client --example cart`.

use std::error::Error;
use std::path::PathBuf;

use driftkv_client::{Client, Connector, Credentials, GetOptions, KvError, MapUpdate, PutOptions};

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

/// A client of `endpoints`. A secured cluster needs the `folder` of a user, which has an address too.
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

/// Fills the cart and changes it. Returns what it held before and after the changes.
pub async fn shop(client: &Client) -> Result<[String; 2], KvError> {
    let change = |update| client.update_map(BUCKET, KEY, update, PutOptions::default());
    change(MapUpdate::clear()).await?;
    change(MapUpdate::new().add("apples", 2).add("bread", 1)).await?;
    let before = show(client).await?;
    // Neither device reads the cart first, and neither needs to know of the other.
    let phone = change(MapUpdate::new().add("apples", 1).remove("bread"));
    let laptop = change(MapUpdate::new().add("apples", 3).put("note", "ring twice"));
    tokio::try_join!(phone, laptop)?;
    Ok([before, show(client).await?])
}

async fn show(client: &Client) -> Result<String, KvError> {
    let cart = client.get_map(BUCKET, KEY, GetOptions::default()).await?;
    let note = cart.field("note").map_or("none".into(), |note| String::from_utf8_lossy(note));
    Ok(format!("apples: {}, bread: {}, note: {note}", cart.count("apples"), cart.count("bread")))
}

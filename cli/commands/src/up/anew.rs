//! Orders a node of `up` to start with an empty directory, as `layout replace` needs it.
//! Invariant: the order is written only while the node does not run, so it follows at once. A node that
//! was only slow never finds an order at some later start, even if the command was killed.
//! Not here: how `up` sees the order (`group`), and how the node obeys it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::data_dir;
use super::plan::START_ANEW;
use crate::error::Failure;
use crate::layout::progress::POLL;
use crate::lock;

/// How long to wait for the end of a process. A node that cannot run on its data tries that again and again.
const END_MAX: Duration = Duration::from_secs(10);

/// An order in the directory of a node. It is taken back when it is dropped, unless the node has seen it.
#[derive(Debug)]
pub struct Order {
    data: PathBuf,
}

impl Order {
    /// Gives the order to the node `name`, whose directory is `data`.
    pub async fn give(name: &str, data: &Path) -> Result<Order, Failure> {
        data_dir::make(data)?;
        let _idle = wait_until_idle(name, data).await?;
        let file = data.join(START_ANEW);
        fs::write(&file, "").map_err(|error| Failure::io(&file, &error))?;
        Ok(Order { data: data.to_owned() })
    }
}

impl Drop for Order {
    fn drop(&mut self) {
        // A node that has begun to obey needs the file until all of its data is aside.
        if let Ok(Some(_idle)) = lock::keep_idle(&self.data) {
            let _ = fs::remove_file(self.data.join(START_ANEW));
        }
    }
}

/// Refuses a node whose process does not end. This changes nothing.
pub async fn check(name: &str, data: &Path) -> Result<(), Failure> {
    if lock::is_in_use(data) { wait_until_idle(name, data).await.map(drop) } else { Ok(()) }
}

async fn wait_until_idle(name: &str, data: &Path) -> Result<File, Failure> {
    let deadline = Instant::now() + END_MAX;
    loop {
        if let Some(idle) = lock::keep_idle(data).map_err(|error| Failure::io(data, &error))? {
            return Ok(idle);
        }
        if Instant::now() >= deadline {
            let message = format!("{name} still runs on {}, so it may only be slow", data.display());
            return Err(Failure::unavailable(message).hint(
                "Its data was not touched. If it hangs, end its process with `kill -9`, and `driftkv up` starts it \
                 again.\nIf it cannot serve then, repeat this.",
            ));
        }
        sleep(POLL).await;
    }
}

//! The fixed list of what a page can ask for.
//! Invariants: a call that has begun is finished, even if its page is closed. A snapshot never waits for one.
//! Not here: who may call (`server`).

mod buckets;
mod faults;
mod key;
mod load;
mod request;

use std::sync::Arc;

use bytes::Bytes;
use driftkv_json::encoding;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;

use crate::api::{Nothing, Problem};
use crate::picture::ClusterView;
use crate::snapshot::NO_FAULTS;
use crate::watch::Watcher;
use load::Loads;

/// How many calls may wait for nodes at a time.
const UNDER_WAY_MAX: usize = 16;

pub struct Calls {
    watcher: Arc<Watcher>,
    loads: Loads,
    permits: Semaphore,
}

/// How a call has ended.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum Outcome<T> {
    Ok(T),
    Problem(Problem),
}

impl Calls {
    pub fn new(watcher: Arc<Watcher>) -> Calls {
        Calls { watcher, loads: Loads::default(), permits: Semaphore::new(UNDER_WAY_MAX) }
    }

    /// The JSON of the outcome of the call `name`. `None`: there is no such call.
    pub async fn answer(&self, name: &str, body: &[u8]) -> Option<Vec<u8>> {
        let (watcher, loads) = (&self.watcher, &self.loads);
        Some(match name {
            "snapshot" => json(parse(body).map(|Nothing {}| watcher.snapshot(loads.shown()))),
            "stopLoad" => json(parse(body).map(|Nothing {}| loads.stop())),
            "place" => json(self.call(body, async |it, picture| key::place(&picture, it)).await),
            "inspect" => json(self.call(body, |it, picture| key::inspect(watcher, picture, it)).await),
            "buckets" => json(self.call(body, |Nothing {}, picture| buckets::count(watcher, picture)).await),
            "request" => json(self.call(body, |it, picture| request::send(watcher, picture, it)).await),
            "preview" => json(self.call(body, async |it, picture| faults::preview(watcher, &picture, &it)).await),
            "apply" => json(self.call(body, |it, picture| faults::apply(watcher, picture, it)).await),
            "heal" => json(self.call(body, |it, picture| faults::heal(watcher, picture, it)).await),
            "previewLoad" => json(parse(body).and_then(|it| load::preview(watcher, &it))),
            "startLoad" => json(self.call(body, async |it, picture| loads.start(watcher, &picture, &it)).await),
            _ => return None,
        })
    }

    /// Does a call that needs a picture with a layout.
    async fn call<Takes: DeserializeOwned, Gives, F: Future<Output = Result<Gives, Problem>>>(
        &self,
        body: &[u8],
        work: impl FnOnce(Takes, ClusterView) -> F,
    ) -> Result<Gives, Problem> {
        let takes = parse(body)?;
        let busy = |_| Problem::new("BUSY", "Too many calls wait for the nodes.").advise("Try again in a moment.");
        let _permit = self.permits.try_acquire().map_err(busy)?;
        work(takes, self.watcher.picture().await?).await
    }
}

/// The JSON of an outcome.
pub fn json<T: Serialize>(outcome: Result<T, Problem>) -> Vec<u8> {
    serde_json::to_vec(&outcome.map_or_else(Outcome::Problem, Outcome::Ok)).unwrap_or_default()
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(body).map_err(|error| Problem::invalid(format!("The call is not understood: {error}.")))
}

/// The bytes that stand in `field` as text, or beside it in base64.
fn bytes(field: &str, text: Option<String>, base64: Option<String>) -> Result<Option<Bytes>, Problem> {
    match (text, base64) {
        (Some(_), Some(_)) => Err(Problem::invalid(format!("The call has both {field} and {field}Base64."))),
        (None, Some(word)) => {
            encoding::to_bytes(&word).map(Some).map_err(|_| Problem::invalid(format!("The {field} is not in base64.")))
        }
        (text, None) => Ok(text.map(Bytes::from)),
    }
}

fn check_faults_are_allowed(picture: &ClusterView) -> Result<(), Problem> {
    match picture.allows_faults() {
        Some(true) => Ok(()),
        Some(false) => Err(Problem::new("FAULTS_NOT_ALLOWED", NO_FAULTS)),
        None => Err(Problem::new("NO_ANSWER", "No member answers.")),
    }
}

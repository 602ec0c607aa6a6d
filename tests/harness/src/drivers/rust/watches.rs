//! The watches of the Rust driver. Each runs in a task, and queues what it yields.

use std::collections::HashMap;
use std::time::Duration;

use driftkv_client::v1::GetReply;
use driftkv_client::{Bucket, Watch};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{Call, answer, map_state, text};

/// The watches by their ids. Each method returns the answer to its call.
#[derive(Default)]
pub(super) struct Watches(HashMap<String, Running>);

struct Running {
    /// The answers to `watch_next`. Only the last one can be an error.
    queue: mpsc::UnboundedReceiver<Value>,
    /// That error, once it has left the queue.
    end: Option<Value>,
    task: JoinSet<()>,
}

impl Watches {
    pub(super) fn start(&mut self, bucket: &Bucket, call: &Call) -> Value {
        let key = &call.key;
        let running = match call.kind.as_str() {
            "" | "value" => Running::new(bucket.watch(key), sorted_values),
            "map" => Running::new(bucket.map(key).watch(), map_state),
            "counter" => Running::new(bucket.counter(key).watch(), Value::from),
            "set" => Running::new(bucket.set(key).watch(), |members| members.into_iter().map(text).collect()),
            other => panic!("there is no watch of a `{other}`"),
        };
        self.0.insert(call.id.clone(), running);
        json!({"ok": null})
    }

    pub(super) async fn next(&mut self, call: &Call) -> Value {
        let running = self.0.get_mut(&call.id).expect("a watch with this id");
        let mut next = timeout(Duration::from_millis(call.wait_ms), running.queue.recv()).await.ok().flatten();
        let mut state = None;
        while let Some(queued) = next {
            if queued.get("error").is_some() {
                running.end = Some(queued);
            } else {
                state = Some(queued);
            }
            next = if call.latest { running.queue.try_recv().ok() } else { None };
        }
        state.or_else(|| running.end.clone()).unwrap_or_else(|| json!({"ok": null}))
    }

    pub(super) async fn cancel(&mut self, call: &Call) -> Value {
        self.0.get_mut(&call.id).expect("a watch with this id").task.shutdown().await;
        json!({"ok": null})
    }
}

impl Running {
    fn new<T: Send + 'static>(mut watch: Watch<T>, convert: fn(T) -> Value) -> Running {
        let ((sender, queue), mut task) = (mpsc::unbounded_channel(), JoinSet::new());
        task.spawn(async move {
            while let Some(state) = watch.next().await {
                // The queue is dropped only together with this task.
                let _ = sender.send(answer(state.map(|state| json!({"state": convert(state)}))));
            }
        });
        Running { queue, end: None, task }
    }
}

fn sorted_values(reply: GetReply) -> Value {
    let mut values = Vec::from_iter(reply.siblings.into_iter().map(|sibling| text(sibling.value)));
    values.sort();
    values.into()
}

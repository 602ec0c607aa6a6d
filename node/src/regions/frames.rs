//! Cuts the messages between regions into frames and joins them again, because a state with siblings can exceed what a
//! client port takes. Each message has a time before which it must not go on, so an injected delay keeps the order.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use driftkv_proto::REPLY_BYTES_MAX;
use driftkv_proto::v1::RegionFrame;
use futures_util::stream::{self, Stream, StreamExt};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep_until, timeout};
use tonic::{Status, Streaming};

/// The most bytes of a message in one frame.
const PART_BYTES: usize = 1 << 20;
/// How long a message that has begun may go without another frame.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// So many calls of more than one frame are joined at a time, on all streams together.
static JOINING: Semaphore = Semaphore::const_new(4);

/// The frames of the messages in `queue`.
pub(crate) fn split<T: Send>(
    queue: mpsc::Receiver<(Instant, T)>,
    encode: impl Fn(T) -> Vec<u8> + Send,
) -> impl Stream<Item = RegionFrame> + Send {
    let messages = stream::unfold(queue, |mut queue| async { next(&mut queue).await.map(|message| (message, queue)) });
    messages.flat_map(move |message| stream::iter(parts(encode(message).into())))
}

fn parts(message: Bytes) -> impl Iterator<Item = RegionFrame> {
    let mut rest = Some(message);
    std::iter::from_fn(move || {
        let mut bytes = rest.take()?;
        let data = bytes.split_to(bytes.len().min(PART_BYTES));
        rest = Some(bytes).filter(|bytes| !bytes.is_empty());
        Some(RegionFrame { data, has_more: rest.is_some() })
    })
}

/// The next message of `queue`, when its time has come.
pub(crate) async fn next<T>(queue: &mut mpsc::Receiver<(Instant, T)>) -> Option<T> {
    let (at, message) = queue.recv().await?;
    if at > Instant::now() {
        sleep_until(at).await;
    }
    Some(message)
}

/// The next whole message, or `None` at the end of the stream. Only while `may_be_large` holds can it have several frames.
pub(crate) async fn join(
    frames: &mut Streaming<RegionFrame>,
    may_be_large: impl Fn() -> bool,
) -> Result<Option<Bytes>, Status> {
    let Some(first) = frames.message().await? else { return Ok(None) };
    if !first.has_more {
        return Ok(Some(first.data));
    }
    if !may_be_large() {
        return Err(Status::out_of_range("only the calls of a linked region may have several frames"));
    }
    let (_turn, mut whole) = (JOINING.acquire().await, BytesMut::from(first.data));
    while whole.len() <= REPLY_BYTES_MAX {
        let part = timeout(SILENCE_MAX, frames.message()).await.unwrap_or(Ok(None))?;
        let part = part.ok_or_else(|| Status::aborted("a message has broken off"))?;
        whole.extend_from_slice(&part.data);
        if !part.has_more {
            return Ok(Some(whole.freeze()));
        }
    }
    Err(Status::out_of_range("a message is larger than any state can be"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_frame_of_a_message_ends_it() {
        let shape =
            |bytes| parts(vec![7; bytes].into()).map(|frame| (frame.data.len(), frame.has_more)).collect::<Vec<_>>();
        assert_eq!((shape(0), shape(PART_BYTES)), (vec![(0, false)], vec![(PART_BYTES, false)]));
        assert_eq!(shape(2 * PART_BYTES + 1), [(PART_BYTES, true), (PART_BYTES, true), (1, false)]);
    }
}

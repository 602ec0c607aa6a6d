//! Feeds the body of a call piece by piece, under a clock that the test moves.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic)]

use std::collections::BTreeSet;
use std::task::Waker;

use driftkv_proto::error::from_status;
use driftkv_proto::v1::ErrorCode;
use prost::Message;
use prost_types::FileDescriptorSet;
use tokio::sync::mpsc;
use tokio::time::advance;

use super::*;

const MIB: usize = 1 << 20;

/// What a client sends.
struct Sent(mpsc::UnboundedReceiver<Bytes>);

impl hyper::body::Body for Sent {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        match self.0.try_recv() {
            Ok(data) => Poll::Ready(Some(Ok(Frame::data(data)))),
            Err(mpsc::error::TryRecvError::Empty) => Poll::Pending,
            Err(mpsc::error::TryRecvError::Disconnected) => Poll::Ready(None),
        }
    }
}

struct Call {
    client: Option<mpsc::UnboundedSender<Bytes>>,
    body: BufferedBody,
}

impl Call {
    fn new(budget: &BufferBudget, is_stream: bool) -> Call {
        let (client, sent) = mpsc::unbounded_channel();
        let framing = if is_stream { Framing::Messages } else { Framing::OneMessage };
        let body = BufferedBody::new(Body::new(Sent(sent)), budget.clone(), 2 * MIB, framing);
        Call { client: Some(client), body }
    }

    /// Sends `bytes`, and returns all that gRPC gets then.
    fn send(&mut self, bytes: &[u8]) -> Result<Vec<u8>, Status> {
        if let Some(client) = &self.client {
            let _ = client.send(Bytes::copy_from_slice(bytes));
        }
        let mut got = Vec::new();
        while let Poll::Ready(Some(frame)) =
            Pin::new(&mut self.body).poll_frame(&mut Context::from_waker(Waker::noop()))
        {
            got.extend(frame?.into_data().unwrap());
        }
        Ok(got)
    }

    fn end(&mut self) -> Result<Vec<u8>, Status> {
        self.client = None;
        self.send(&[])
    }
}

fn message(length: usize) -> Vec<u8> {
    [&[0][..], &(length as u32).to_be_bytes(), &vec![7; length]].concat()
}

#[tokio::test]
async fn a_stream_hands_on_each_message_once_it_is_whole_however_it_is_cut() {
    let (bytes, ends) = ([message(3), message(0), message(9)].concat(), [0, 8, 13, 27]);
    for size in 1..=bytes.len() {
        let (mut call, mut got, mut sent) = (Call::new(&BufferBudget::new(MIB), true), Vec::new(), 0);
        for piece in bytes.chunks(size) {
            got.extend(call.send(piece).unwrap());
            sent += piece.len();
            assert_eq!(got, bytes[..ends.into_iter().rfind(|end| *end <= sent).unwrap()], "pieces of {size}");
        }
    }
}

#[tokio::test]
async fn a_unary_request_is_whole_at_its_end_and_one_that_is_too_large_is_shown_at_once() {
    let budget = BufferBudget::new(MIB);
    let mut call = Call::new(&budget, false);
    assert!(call.send(&message(3)).unwrap().is_empty());
    assert_eq!(call.end().unwrap(), message(3));
    assert!(Call::new(&budget, false).send(&message(3).repeat(2)).unwrap_err().message().contains("one message"));
    let large = &message(3 * MIB)[..9];
    for is_stream in [false, true] {
        assert_eq!(Call::new(&budget, is_stream).send(large).unwrap(), large);
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_trickles_makes_space_for_an_older_one_that_keeps_up() {
    let (budget, bytes) = (BufferBudget::new(2 * MIB), message(MIB));
    let (mut steady, mut trickling) = (Call::new(&budget, true), Call::new(&budget, false));
    let mut pieces = bytes.chunks(MIB / 8);
    steady.send(pieces.next().unwrap()).unwrap();
    advance(Duration::from_millis(1)).await;
    trickling.send(&bytes[..MIB - 100]).unwrap();
    for piece in pieces.by_ref().take(4) {
        advance(Duration::from_secs(1)).await;
        steady.send(piece).unwrap();
        advance(Duration::from_millis(1)).await;
        trickling.send(&[7]).unwrap();
    }
    let mut newcomer = Call::new(&budget, false);
    newcomer.send(&bytes[..MIB / 2]).unwrap();
    let refusal = from_status(&trickling.send(&[7]).unwrap_err(), true);
    assert_eq!((refusal.code, refusal.maybe_applied), (ErrorCode::Overloaded, false));
    assert_eq!(steady.send(&pieces.collect::<Vec<_>>().concat()).unwrap(), bytes);
    newcomer.send(&bytes[MIB / 2..]).unwrap();
    assert_eq!(newcomer.end().unwrap(), bytes);
}

#[tokio::test(start_paused = true)]
async fn silence_ends_a_request_that_has_begun_but_not_a_stream_at_rest() {
    let budget = BufferBudget::new(MIB);
    let [mut resting, mut stalled, mut slow, mut mute] = [true, true, true, false].map(|kind| Call::new(&budget, kind));
    resting.send(&message(1)).unwrap();
    stalled.send(&[0]).unwrap();
    mute.send(&[]).unwrap();
    for _ in 0..3 {
        slow.send(&[0]).unwrap();
        advance(SILENCE_MAX * 2 / 3).await;
    }
    assert_eq!(slow.send(&[0, 0]).unwrap(), message(0));
    assert_eq!(resting.send(&message(2)).unwrap(), message(2));
    for call in [&mut stalled, &mut mute] {
        assert!(call.send(&[]).unwrap_err().message().contains("did not come for 30 s"));
    }
}

#[test]
fn the_streams_are_those_of_the_contracts() {
    let sets = [driftkv_proto::FILE_DESCRIPTOR_SET, tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET];
    let files = sets.into_iter().flat_map(|set| FileDescriptorSet::decode(set).unwrap().file);
    let methods = files.flat_map(|file| file.service).flat_map(|service| service.method);
    let streams = methods.filter(|method| method.client_streaming()).map(|method| method.name().to_owned());
    assert_eq!(streams.collect::<BTreeSet<_>>(), STREAMS.map(str::to_owned).into());
}

#[tokio::test(start_paused = true)]
async fn a_write_that_is_dropped_half_read_may_be_a_retry() {
    for (method, maybe_applied) in [("Put", true), ("Get", false)] {
        let (head, ()) = http::Request::post(format!("/driftkv.v1.Kv/{method}")).body(()).unwrap().into_parts();
        let Call { client, body } = Call::new(&BufferBudget::new(MIB), false);
        let mut call = Call { client, body: body.of(&head) };
        call.send(&message(100)[..50]).unwrap();
        advance(SILENCE_MAX + Duration::from_secs(1)).await;
        let refusal = from_status(&call.send(&[]).unwrap_err(), true);
        assert_eq!((refusal.code, refusal.maybe_applied), (ErrorCode::Overloaded, maybe_applied), "{method}");
    }
}

//! A log that breaks off again and again, read as if it never did.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::collections::VecDeque;
use std::future::{Ready, ready};
use std::task::{Context, Poll};

use kube::Client;
use kube::client::Body;
use tokio::sync::mpsc;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{Service, StdError};

use super::{CONTAINER, Duration, Instant, Line, LogParams, Place, Site, Source, Timestamp};

/// Three lines within a second, two of them at the same time, and two later ones.
const LOG: &str = "2026-01-01T00:00:10.2Z one\n2026-01-01T00:00:10.7Z two\n2026-01-01T00:00:10.7Z three\n\
                   2026-01-01T00:00:10.9Z four\n2026-01-01T00:00:12Z five\n";

/// Answers like a kubelet: with the lines from `sinceTime` on. The n-th answer breaks off after so
/// many bytes.
struct Kubelet(VecDeque<usize>);

impl Service<Request<Body>> for Kubelet {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = Ready<Result<Response<Body>, StdError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let query = request.uri().query().unwrap().replace("%3A", ":");
        let since = query.split('&').find_map(|pair| pair.strip_prefix("sinceTime="));
        let since: Option<Timestamp> = since.map(|since| since.parse().unwrap());
        let is_due = |line: &&str| line.split(' ').next().unwrap().parse::<Timestamp>().ok() >= since;
        let text: String = LOG.split_inclusive('\n').filter(is_due).collect();
        let end = self.0.pop_front().unwrap_or(text.len()).min(text.len());
        ready(Ok(Response::new(Body::from(text.as_bytes()[..end].to_vec()))))
    }
}

fn source(tail: Option<i64>, since: Option<Duration>) -> Source {
    Source { pod: "demo-0".to_owned(), container: CONTAINER, tail, since, previous: false, follow: true }
}

/// The first five lines that are shown if the answers have these lengths.
async fn shown(lengths: &[usize]) -> Vec<String> {
    let kubelet = Kubelet(lengths.iter().copied().collect());
    let site = Site { client: Client::new(kubelet, "shop"), namespace: "shop".to_owned() };
    let (lines, mut taken) = mpsc::channel(16);
    let (troubles, _reported) = mpsc::channel(16);
    let reading = tokio::spawn(source(None, None).read(site, lines, troubles));
    let mut shown = Vec::new();
    while shown.len() < 5 {
        shown.push(taken.recv().await.unwrap().1.text);
    }
    reading.abort();
    shown
}

#[tokio::test(start_paused = true)]
async fn wherever_the_connection_breaks_every_line_is_shown_once() {
    for first in 0..LOG.len() {
        assert_eq!(shown(&[first]).await, ["one", "two", "three", "four", "five"], "broken after {first} bytes");
    }
    let line = LOG.find('\n').unwrap() + 1;
    assert_eq!(shown(&[line, 2 * line, 3 * line + 2, 5]).await, ["one", "two", "three", "four", "five"]);
}

#[tokio::test(start_paused = true)]
async fn a_log_that_is_asked_for_again_goes_on_where_it_ended() {
    let asked = |params: LogParams| (params.tail_lines, params.since_seconds, params.since_time);
    let both = source(Some(10), Some(Duration::from_millis(1_500)));
    let mut place = Place::default();
    assert_eq!(asked(both.params(&place)), (Some(10), Some(2), None));
    place.take(&Line { time: "2026-01-01T00:00:01.7Z".parse().ok(), text: String::new() });
    assert_eq!(asked(both.params(&place)), (None, None, "2026-01-01T00:00:01Z".parse().ok()), "never later");
}

#[tokio::test(start_paused = true)]
async fn a_log_without_a_line_so_far_is_asked_for_everything_since() {
    let asked = Some(Instant::now());
    tokio::time::advance(Duration::from_secs(30)).await;
    let params = |place: &Place, tail: Option<i64>, since_s: Option<u64>| {
        let params = source(tail, since_s.map(Duration::from_secs)).params(place);
        (params.tail_lines, params.since_seconds)
    };
    let empty = Place { asked, was_open: true, ..Place::default() };
    assert_eq!(params(&empty, Some(0), None), (None, Some(30)));
    assert_eq!(params(&empty, None, Some(5)), (None, Some(35)));
    assert_eq!(params(&empty, Some(100), None), (None, None));

    // A log that could not be opened, or broke off in its first line, may have older lines.
    let cut = Some(Line { time: None, text: "2026-".to_owned() });
    for place in [Place { asked, ..Place::default() }, Place { asked, was_open: true, cut, ..Place::default() }] {
        assert_eq!(params(&place, Some(0), None), (None, Some(30)));
        assert_eq!(params(&place, Some(100), None), (Some(100), None));
    }
}

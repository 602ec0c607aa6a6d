//! Keeps false alarms of the Kubernetes client out of the log.
//! The client logs every answer with a code of 500 or more as an error, without the request or the reason. But that
//! is also how the API server refuses an unknown field, in each dry run of a template with a typo.
//! Invariant: nothing is lost, because whoever makes a call gets its error, and reports it with both.

use tracing::{Level, Metadata};

/// The module of the client that logs these lines.
const CLIENT: &str = "kube_client::client::builder";

/// Whether such a line belongs in the log, if its level is chosen.
pub fn is_wanted(line: &Metadata<'_>) -> bool {
    line.target() != CLIENT || *line.level() != Level::ERROR
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use kube::{Client, Config};
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;
    use tracing::dispatcher::{Dispatch, set_default};
    use tracing_subscriber::filter::filter_fn;
    use tracing_subscriber::layer::SubscriberExt;

    use super::{Level, is_wanted};

    /// Answers the first request of each connection with the code 500.
    async fn refuse(listener: TcpListener) {
        loop {
            let mut request = BufReader::new(listener.accept().await.unwrap().0).lines();
            while request.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
            let answer = b"HTTP/1.1 500 Internal Server Error\r\ncontent-length: 13\r\n\r\nno such field";
            request.get_mut().write_all(answer).await.unwrap();
        }
    }

    #[tokio::test]
    async fn a_refusal_with_the_code_500_reaches_its_caller_and_not_the_log() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = Config::new(format!("http://{}", listener.local_addr().unwrap()).parse().unwrap());
        tokio::spawn(refuse(listener));
        let lines = Arc::new(AtomicUsize::new(0));
        let log = || {
            let lines = Arc::clone(&lines);
            let writer = move || {
                lines.fetch_add(1, Ordering::Relaxed);
                std::io::sink()
            };
            tracing_subscriber::fmt().with_max_level(Level::ERROR).with_writer(writer).finish()
        };
        let logs = [(Dispatch::new(log()), 1), (Dispatch::new(log().with(filter_fn(is_wanted))), 0)];
        for (log, expected) in &logs {
            let _in_force = set_default(log);
            let error = Client::try_from(config.clone()).unwrap().apiserver_version().await.unwrap_err();
            assert!(error.to_string().contains("no such field"), "{error}");
            assert_eq!(lines.swap(0, Ordering::Relaxed), *expected);
        }
    }
}

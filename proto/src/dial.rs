//! Connects to a name that may have several IP addresses. They race as in Happy Eyeballs (RFC 8305 5), so one that
//! drops all packets holds up no other.
//!
//! Invariant: the first connection that opens wins, and all others are closed. The caller sets the deadline.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpStream, ToSocketAddrs, lookup_host};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::security::tls::{Stream, Tls};

/// How long an IP address has before the next one is tried as well.
const HEAD_START: Duration = Duration::from_millis(250);

/// Opens a TCP connection that sends small writes at once.
pub async fn tcp(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let openings = Vec::from_iter(lookup_host(address).await?.map(tcp_to));
    race(openings, |_| false).await.unwrap_or_else(no_address)
}

/// Connects to one of `targets`, which are tried in this order. The handshake of TLS is a part of the race.
pub(crate) async fn stream(targets: Vec<SocketAddr>, tls: Option<Tls>) -> io::Result<Box<dyn Stream>> {
    let openings = Vec::from_iter(targets.into_iter().map(|target| stream_to(target, tls.clone())));
    // A certificate that is not accepted says more than another address at which nobody listens.
    race(openings, |error| error.kind() == io::ErrorKind::InvalidData).await.unwrap_or_else(no_address)
}

pub(crate) async fn stream_to(target: SocketAddr, tls: Option<Tls>) -> io::Result<Box<dyn Stream>> {
    match tls {
        Some(tls) => tls.connect_to(target).await,
        None => Ok(Box::new(tcp_to(target).await?)),
    }
}

pub(crate) async fn tcp_to(target: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(target).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Begins each opening when those before it have failed or have had their head start. `None`: there is none.
///
/// Errors: the first one that `is_telling`, or else the last one.
pub(crate) async fn race<T, E, Opening>(openings: Vec<Opening>, is_telling: fn(&E) -> bool) -> Option<Result<T, E>>
where
    T: Send + 'static,
    E: Send + 'static,
    Opening: Future<Output = Result<T, E>> + Send + 'static,
{
    let (mut tasks, mut kept) = (JoinSet::new(), None);
    let mut keep = |error| kept = kept.take().filter(is_telling).or(Some(error));
    for opening in openings {
        if let Ok(Some(opened)) = timeout(HEAD_START, first_success::<T, E>(&mut tasks, &mut keep)).await {
            return Some(Ok(opened));
        }
        tasks.spawn(opening);
    }
    let opened = first_success(&mut tasks, keep).await;
    opened.map(Ok).or(kept.map(Err))
}

/// `None`: no task is left.
pub(crate) async fn first_success<T: 'static, E: 'static>(
    tasks: &mut JoinSet<Result<T, E>>,
    mut on_error: impl FnMut(E),
) -> Option<T> {
    loop {
        match tasks.join_next().await? {
            Ok(Ok(opened)) => return Some(opened),
            Ok(Err(error)) => on_error(error),
            Err(_) => {}
        }
    }
}

fn no_address<T>() -> io::Result<T> {
    Err(io::Error::other("the name has no IP address"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::Arc;

    use rustls::RootCertStore;
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    const SOON: Duration = Duration::from_secs(30);

    #[tokio::test]
    async fn a_telling_error_is_not_hidden_by_a_later_one() {
        let failures = ["refused", "certificate", "refused"].map(|why| std::future::ready(Err::<(), _>(why)));
        assert_eq!(race(failures.to_vec(), |why| *why == "certificate").await, Some(Err("certificate")));
    }

    #[tokio::test]
    async fn an_address_that_drops_packets_holds_up_no_other() {
        // A listener whose queue is full drops each new SYN.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let (silent, open) = (socket.listen(1).unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
        let (targets, mut queued) = ([&silent, &open].map(|it| it.local_addr().unwrap()), Vec::new());
        while let Ok(filler) = timeout(4 * HEAD_START, tcp_to(targets[0])).await {
            queued.push(filler.unwrap());
        }
        let opened = timeout(SOON, tcp(targets.as_slice())).await.unwrap().unwrap();
        assert_eq!(opened.peer_addr().unwrap(), targets[1]);
        assert!(timeout(SOON, stream(targets.into(), None)).await.unwrap().is_ok());
    }

    #[tokio::test]
    async fn an_address_that_never_answers_the_handshake_of_tls_holds_up_no_other() {
        let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (silent, next) = (bind().await, bind().await);
        let tls = Tls::new(Arc::new(RootCertStore::empty()), None).unwrap();
        tokio::spawn(stream([&silent, &next].map(|it| it.local_addr().unwrap()).into(), Some(tls)));
        assert!(timeout(SOON, next.accept()).await.unwrap().is_ok());
    }
}

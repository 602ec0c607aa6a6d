//! Gives each test ports on loopback that no other test has, in this process or in another one.
//! A test claims a block of TCP ports by holding the UDP port with the number of the block's first
//! port. So the block stays its own while its nodes are down, and no crash leaves a claim behind.
//! Invariant: a claim ends with the thread that made it. Each test has a thread of its own.
//! Other programs know nothing of claims, so a block in which anything listens is passed over.

use std::cell::RefCell;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;

/// The ports of tests, unless `TEST_PORTS=FIRST-LAST` names others. They lie below those that
/// systems lend to outgoing connections, and apart from those of the demo and of Kubernetes.
const PORTS: Range<u16> = 11_000..19_900;
/// How many ports a block has. `driftkv up` takes ten for each node.
const BLOCK_SIZE: u16 = 50;

thread_local! {
    static CLAIMS: RefCell<Vec<UdpSocket>> = const { RefCell::new(Vec::new()) };
    /// What [`free_address`] has not yet given away of its latest block.
    static UNUSED: RefCell<Range<u16>> = const { RefCell::new(0..0) };
}

/// Claims a block of 50 ports on which nobody listens, and returns the first of them.
pub fn free_base_port() -> u16 {
    let ports = ports();
    let blocks = (ports.end - ports.start) / BLOCK_SIZE;
    let first = rand::random_range(0..blocks);
    let mut bases = (0..blocks).map(|step| ports.start + (first + step) % blocks * BLOCK_SIZE);
    let (base, socket) = bases
        .find_map(|base| Some((base, claim(base)?)))
        .unwrap_or_else(|| panic!("the ports {ports:?} have no free block. TEST_PORTS=FIRST-LAST names others"));
    CLAIMS.with_borrow_mut(|claims| claims.push(socket));
    base
}

/// A claimed port of 127.0.0.1 on which nobody listens.
pub fn free_address() -> SocketAddr {
    UNUSED.with_borrow_mut(|unused| {
        let port = unused.next().unwrap_or_else(|| {
            let base = free_base_port();
            *unused = base + 1..base + BLOCK_SIZE;
            base
        });
        SocketAddr::from((Ipv4Addr::LOCALHOST, port))
    })
}

fn claim(base: u16) -> Option<UdpSocket> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, base)).ok()?;
    (base..base + BLOCK_SIZE).all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()).then_some(socket)
}

fn ports() -> Range<u16> {
    let Ok(text) = std::env::var("TEST_PORTS") else { return PORTS };
    let ends = text.split_once('-').and_then(|(first, last)| Some(first.parse().ok()?..last.parse::<u16>().ok()? + 1));
    ends.filter(|ports| ports.len() >= BLOCK_SIZE.into()).expect("TEST_PORTS is FIRST-LAST, with at least 50 ports")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::net::{Ipv4Addr, TcpListener};

    use super::{CLAIMS, claim, free_address, free_base_port};

    #[test]
    fn a_block_is_refused_while_it_is_claimed_or_something_listens_in_it() {
        let base = free_base_port();
        assert!(claim(base).is_none());
        let _listener = TcpListener::bind((Ipv4Addr::LOCALHOST, base + 7)).expect("a free port");
        CLAIMS.take();
        assert!(claim(base).is_none());
    }

    #[test]
    fn no_address_is_given_twice() {
        assert_eq!((0..120).map(|_| free_address()).collect::<BTreeSet<_>>().len(), 120);
    }
}

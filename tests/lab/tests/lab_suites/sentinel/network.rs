//! Two network namespaces with a virtual cable between them. The test itself is in the east.
//! A cut drops packets silently, as a broken switch does, and knows nothing about the stores.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// No interface has this address, so frames for it are dropped.
const NOBODY: &str = "02:00:00:00:00:ff";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    West = 1,
    East = 2,
}

impl Side {
    pub const BOTH: [Side; 2] = [Side::West, Side::East];

    pub fn name(self) -> &'static str {
        if self == Side::West { "west" } else { "east" }
    }

    pub fn other(self) -> Side {
        if self == Side::West { Side::East } else { Side::West }
    }

    pub fn ip(self) -> Ipv4Addr {
        Ipv4Addr::new(10, 0, 0, self as u8)
    }

    fn mac(self) -> String {
        format!("02:00:00:00:00:0{}", self as u8)
    }
}

/// Whether this system lets us make such a network.
pub fn is_possible() -> bool {
    let trial = ["-rn", "sh", "-c", "ip link add east type veth peer name west && nsenter --version"];
    Command::new("unshare").args(trial).output().is_ok_and(|ended| ended.status.success())
}

pub struct Network {
    /// A process that keeps the western namespace.
    west: Child,
}

impl Network {
    /// Makes the west and connects it. The caller must be in a namespace of its own.
    pub fn new() -> Self {
        let mut keeper = Command::new("unshare");
        keeper.args(["-n", "sh", "-c", "echo; exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut network = Self { west: keeper.spawn().unwrap() };
        // The namespace exists once the process has printed its line.
        BufReader::new(network.west.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
        network.ip(Side::East, &format!("link add east type veth peer name west netns {}", network.west.id()));
        for side in Side::BOTH {
            network.ip(side, "link set lo up");
            network.ip(side, &format!("link set {} address {} up", side.name(), side.mac()));
            network.ip(side, &format!("address add {}/24 dev {}", side.ip(), side.name()));
        }
        network.set_cut(false);
        network
    }

    /// Begins or ends the cut.
    pub fn set_cut(&self, is_cut: bool) {
        for side in Side::BOTH {
            let (ip, mac) = (side.other().ip(), if is_cut { NOBODY.to_owned() } else { side.other().mac() });
            self.ip(side, &format!("neighbour replace {ip} lladdr {mac} dev {} nud permanent", side.name()));
        }
    }

    /// A command that runs `program` on `side`.
    pub fn command(&self, side: Side, program: &Path) -> Command {
        if side == Side::East {
            return Command::new(program);
        }
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", self.west_path())).arg(program);
        command
    }

    /// Moves the calling thread from the east to `side`.
    pub fn enter(&self, side: Side) {
        if side == Side::West {
            let namespace = File::open(self.west_path()).unwrap();
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
        }
    }

    fn west_path(&self) -> String {
        format!("/proc/{}/ns/net", self.west.id())
    }

    fn ip(&self, side: Side, words: &str) {
        let status = self.command(side, Path::new("ip")).args(words.split(' ')).status().unwrap();
        assert!(status.success(), "`ip {words}` failed in the {}", side.name());
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Waiting closes its input, which ends it.
        let _ = self.west.wait();
    }
}

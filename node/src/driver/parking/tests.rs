//! Parks inputs on a disk whose reads wait, or which has no more space.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, RwLock};
use std::time::Duration;

use bytes::Bytes;
use driftkv_core::config::ClusterConfig;
use driftkv_core::effect::{AdminRequest, Input, Intent, Put, Request, Write};
use driftkv_core::id::{Incarnation, Key, RequestId};
use driftkv_core::node::{Node, Settings};
use driftkv_core::store::{Found, Space, Store};
use driftkv_core::time::Time;
use driftkv_log::{Disk, FileId, Folder, Prefetch, Size, Writer};
use tempfile::TempDir;

use super::Parking;
use crate::store::disk::{DiskStore, Headroom};
use crate::store::tests::open_on;

/// A folder of which nothing is cached.
struct Cold {
    folder: Folder,
    /// Reads wait while a test holds this.
    gate: RwLock<()>,
    is_full: AtomicBool,
    refuses_reads: AtomicBool,
}

impl Disk for Cold {
    fn read(&self, file: FileId, at: u64, into: &mut [u8]) -> io::Result<usize> {
        let _open = self.gate.read().unwrap();
        let is_refused = self.refuses_reads.load(Ordering::Relaxed);
        if is_refused { Err(io::ErrorKind::PermissionDenied.into()) } else { self.folder.read(file, at, into) }
    }
    fn read_cached(&self, _: FileId, _: u64, _: &mut [u8]) -> Option<usize> {
        None
    }
    fn allocate(&self, file: FileId, bytes: u64) -> io::Result<()> {
        let is_full = self.is_full.load(Ordering::Relaxed);
        if is_full { Err(io::ErrorKind::StorageFull.into()) } else { self.folder.allocate(file, bytes) }
    }
    fn free(&self) -> u64 {
        if self.is_full.load(Ordering::Relaxed) { 0 } else { self.folder.free() }
    }
    fn list(&self) -> io::Result<Vec<(FileId, u64)>> {
        self.folder.list()
    }
    fn size(&self, file: FileId) -> io::Result<Size> {
        self.folder.size(file)
    }
    fn is_named(&self, file: FileId) -> io::Result<bool> {
        self.folder.is_named(file)
    }
    fn write(&self, file: FileId, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.folder.write(file, at, bytes)
    }
    fn sync(&self, file: FileId) -> io::Result<()> {
        self.folder.sync(file)
    }
    fn sync_names(&self) -> io::Result<()> {
        self.folder.sync_names()
    }
    fn remove(&self, file: FileId) -> io::Result<()> {
        self.folder.remove(file)
    }
    fn announce(&self, _: FileId, _: u64, _: u64) {}
    fn prefetch(&self, _: Vec<(FileId, Range<u64>)>) -> Prefetch {
        Prefetch::default()
    }
    fn forget(&self, _: FileId) {}
    fn path(&self, file: FileId) -> String {
        self.folder.path(file)
    }
}

struct Fixture {
    disk: Arc<Cold>,
    store: DiskStore,
    writer: Writer,
    node: Node,
    parking: Parking,
    _folder: TempDir,
}

impl Fixture {
    /// Its disk has the key `stored`.
    fn new() -> Fixture {
        let folder = TempDir::new().unwrap();
        let disk = Arc::new(Cold {
            folder: Folder::new(folder.path()),
            gate: RwLock::default(),
            is_full: false.into(),
            refuses_reads: false.into(),
        });
        let (mut store, mut writer) = open_on(disk.clone(), folder.path());
        let node = Node::open(Settings::new(Incarnation(1), ClusterConfig::default()), &mut store, Time(1)).unwrap();
        store.put(Space::Data, key("stored").storage_key(), Bytes::from_static(b"record"));
        store.commit().unwrap();
        writer.sync().unwrap();
        // The log forgets what is durable at its next commit.
        store.commit().unwrap();
        Fixture { parking: Parking::start(&store).unwrap(), disk, store, writer, node, _folder: folder }
    }

    fn await_read(&mut self) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async { tokio::time::timeout(Duration::from_secs(60), self.parking.read()).await }).unwrap();
    }

    /// The tokens of the next batch, and the space for it.
    fn admit(&mut self, arrived: Vec<Input>) -> (Vec<u64>, Headroom) {
        let (inputs, headroom) = self.parking.admit(arrived, &mut self.node, &mut self.store);
        let token = |input| match input {
            Input::Client { token, .. } | Input::Admin { token, .. } => token,
            other => panic!("{other:?}"),
        };
        (inputs.into_iter().map(token).collect(), headroom)
    }
}

fn key(name: &'static str) -> Key {
    Key::new("b", name)
}

fn inspect(token: u64, name: &'static str) -> Input {
    Input::Admin { token, request: AdminRequest::Inspect(key(name)) }
}

fn put(token: u64, bytes: usize) -> Input {
    let put = Put {
        key: key("new"),
        write: Write::value(Some(vec![0; bytes].into())),
        ttl_ms: None,
        request: RequestId::default(),
        is_retry: false,
        user: Bytes::new(),
        r: 1,
        w: 1,
        timeout_ms: 1_000,
    }
    .with_intent(Intent::AddSibling);
    Input::Client { token, has_priority: false, at: Time(1), request: Request::Put(put) }
}

#[test]
fn a_write_becomes_durable_while_a_read_waits_for_the_disk() {
    let mut fixture = Fixture::new();
    let disk = Arc::clone(&fixture.disk);
    let closed = disk.gate.write().unwrap();
    assert_eq!(fixture.admit(vec![inspect(1, "stored"), put(2, 10), inspect(3, "absent")]).0, [2, 3]);
    fixture.store.put(Space::Data, key("new").storage_key(), Bytes::new());
    assert_eq!(fixture.store.commit().unwrap().0, fixture.writer.sync().unwrap());
    assert!(!fixture.parking.is_empty());
    drop(closed);

    fixture.await_read();
    let _closed = disk.gate.write().unwrap();
    assert_eq!(fixture.admit(Vec::new()).0, [1]);
    let record = fixture.store.record(&key("stored").storage_key()).unwrap();
    assert!(matches!(record, Found::Whole(record) if record == "record"), "it is not read again");
    assert!(fixture.parking.is_empty());
}

#[test]
fn writes_beyond_the_reserved_space_wait_for_one_sync_and_delay_no_read() {
    for is_full in [false, true] {
        let mut fixture = Fixture::new();
        fixture.disk.is_full.store(is_full, Ordering::Relaxed);
        assert_eq!(fixture.admit(vec![put(1, 10), put(2, 1 << 20), put(3, 10), inspect(4, "absent")]).0, [1, 4]);
        assert!(fixture.parking.waits_for_space());
        fixture.writer.sync().unwrap();
        let (tokens, headroom) = fixture.admit(Vec::new());
        assert_eq!((tokens, matches!(headroom, Headroom::Short { .. })), (vec![2, 3], is_full));
        assert!(fixture.parking.is_empty());
    }
}

#[test]
fn a_prefetch_never_waits_and_is_followed_by_one_tick_that_finds_its_records() {
    let mut fixture = Fixture::new();
    let (disk, id) = (Arc::clone(&fixture.disk), fixture.store.id_of(&key("stored").storage_key()));
    let closed = disk.gate.write().unwrap();
    for _ in 0..2 {
        assert!(!fixture.store.prefetch(&[id]) && !fixture.store.prefetch_scan(Space::Data, b"", None, 1));
        fixture.parking.prefetch(&mut fixture.store);
    }
    drop(closed);
    fixture.await_read();
    let _closed = disk.gate.write().unwrap();
    let (inputs, _) = fixture.parking.admit(Vec::new(), &mut fixture.node, &mut fixture.store);
    assert!(matches!(inputs[..], [Input::Tick]) && fixture.parking.reading == 0);
    assert!(fixture.store.prefetch(&[id]) && fixture.store.scan(Space::Data, b"", None, 1).unwrap().len() == 1);
}

#[test]
fn a_prefetch_that_fails_ends_so_that_the_read_reports_why() {
    let mut fixture = Fixture::new();
    let id = fixture.store.id_of(&key("stored").storage_key());
    fixture.disk.refuses_reads.store(true, Ordering::Relaxed);
    assert!(!fixture.store.prefetch(&[id]));
    fixture.parking.prefetch(&mut fixture.store);
    fixture.await_read();
    fixture.parking.admit(Vec::new(), &mut fixture.node, &mut fixture.store);
    assert!(fixture.store.prefetch(&[id]) && fixture.store.read(id).is_err());
}

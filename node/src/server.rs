//! Runs one node from its configuration to its end.
//!
//! A start has this order: bind the ports, answer probes, open the data (`opening`), start the
//! engine, let peers, clients and operators in. The ports come first because a port in use must not
//! cost the node a boot.
//!
//! A stop has this order: on SIGTERM or SIGINT the Redis connections finish what they have read. Then the engine
//! refuses new requests and finishes those
//! in flight, for at most 8 seconds. Then it writes its last commit and syncs it. Only
//! then do the services close their ports and streams, so that every answer of the engine still
//! reaches its client.
//!
//! Not here: what the services do (`api`) and how the streams between nodes work (`peers`).

mod contradictions;
mod listen;
mod opening;

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::api::redis;
use driftkv_proto::v1::admin_server::AdminServer;
use driftkv_proto::v1::peer_server::PeerServer;
use driftkv_proto::v1::{admin_server, kv_server};
use driftkv_proto::{FRAME_BYTES_MAX, Opening};
use tokio::net::{TcpListener, TcpSocket};
use tokio::runtime::RuntimeFlavor;
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinHandle, JoinSet};

use crate::api::admin::{AdminApi, Gate, Guarded};
use crate::api::entry::KvApi;
use crate::api::health::Health;
use crate::api::http_api::HttpApi;
use crate::api::kv::KvService;
use crate::api::peer::PeerApi;
use crate::api::port::Port;
use crate::api::reflection::reflection;
use crate::api::regions::RegionApi;
use crate::api::request_budget::Bounded;
use crate::api::startup_gate::StartupGate;
use crate::api::web::Web;
use crate::config::Config;
use crate::connections;
use crate::drain;
use crate::driver::{Clock, End, Engine, Handle, Job, Parts};
use crate::faults::Faults;
use crate::peers::place::Place;
use crate::peers::relocation;
use crate::peers::{Identity, Peers, Quorums};
use crate::regions::{Network, Regions};
use crate::security::{self, PortKind, Reloader, Security};
use crate::store::dir::DirError;
use crate::store::progress::Progress;
use crate::store::restore::Lineage;
use crate::traces::{self, Exporter, Spans};
use listen::listen;

/// How long the requests in flight may take to finish after a stop was asked for.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);
/// How long the streams may take to close after the engine has ended.
const STREAMS_TIMEOUT: Duration = Duration::from_millis(500);

/// Why a node did not start or did not stop cleanly.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// A port cannot be bound. Nothing was changed.
    #[error("cannot listen on {address} ({use_of}): {error}")]
    Bind {
        /// The address that was asked for.
        address: SocketAddr,
        /// Who would have used the port, such as clients.
        use_of: &'static str,
        /// The system's error.
        error: std::io::Error,
    },
    /// The node cannot be secured as its flags or its data demand. Nothing was changed.
    #[error("{0}")]
    Security(String),
    /// The data directory cannot be used.
    #[error(transparent)]
    Dir(#[from] DirError),
    /// The database failed before anything was served.
    #[error(transparent)]
    Store(#[from] driftkv_core::store::StoreError),
    /// The data of an earlier release cannot be converted, and is as it was. The text says why.
    #[error("{0}")]
    CannotConvert(String),
    /// The copy that `--restore` names is damaged. Nothing was served, and the text says what to do.
    #[error("{0}")]
    DamagedCopy(String),
    /// The flags contradict the layout in the data directory. Nothing was served. The operator
    /// should set the flag back.
    #[error(
        "data directory {}: {}. This cannot change: start the node with the settings of its data, or on another directory",
        data.display(),
        sentences.join("; ")
    )]
    Contradictions {
        /// The data directory.
        data: std::path::PathBuf,
        /// For each flag in question, its value and that of the data.
        sentences: Vec<String>,
    },
    /// The system cannot start another thread.
    #[error("cannot start a thread: {0}")]
    Thread(std::io::Error),
    /// A service could not be set up, or it ended by itself.
    #[error("serving failed: {0}")]
    Serve(String),
    /// The rollback fence found that this disk lost data that a peer has seen. It must never serve
    /// again.
    #[error("this node must not serve: {0}")]
    Halted(String),
}

/// The ports that answer before the data is open.
struct Ports {
    /// How many client connections the flag and the limit on open files allow.
    clients_max: usize,
    client: TcpListener,
    admin: TcpListener,
    metrics: TcpListener,
}

/// Serves until `stop` completes or the node must not go on.
pub async fn serve(config: Config, stop: impl Future<Output = ()>) -> Result<(), ServeError> {
    if !config.ignored.is_empty() {
        tracing::warn!(flags = %config.ignored.join(", "), "these settings have no effect any more, and can be removed");
    }
    let gate = Gate::new(config.admin_token_file.clone());
    let reloader = security::start(&config, &gate).map_err(ServeError::Security)?;
    let security = reloader.as_ref().map(Reloader::security);
    let (ports, peer_port, redis_port) = bind(&config).await?;
    let (clock, cluster, mut stop) = (Clock::start(), config.cluster, pin!(stop));
    let ((handle, inbox), faults) =
        (Handle::with_in_flight_max(config.in_flight_max as usize), Faults::new(&config.name, config.allow_faults));
    let mut services = Services::start(ports, &config, &handle, faults.clone(), gate, security.clone()).await?;
    let opening = opening::run(&config, clock, &services.opening);
    let Some((node, store, syncer, lineage, dir)) = unless_stopped(opening, &mut stop).await? else { return Ok(()) };
    contradictions::check(node.layout(), lineage.incarnation, &config)?;
    reloader.map_or(Ok(()), Reloader::follow).map_err(ServeError::Thread)?;
    lineage.begin().map_err(|error| dir_failed(&config, error))?;
    tracing::info!(
        name = %config.name, incarnation = %lineage.incarnation, boot = node.boot(), data = ?config.data,
        client = %config.listen_client, peer = %config.listen_peer, admin = %config.listen_admin,
        metrics = %config.listen_metrics, index_bytes_max = config.index_bytes_max, "starting"
    );
    let syncing = opening::sync_boot(syncer, dir, services.opening.clone());
    let Some((syncer, _dir)) = unless_stopped(syncing, &mut stop).await? else { return Ok(()) };
    let place = Place::of(node.layout(), lineage.incarnation, &config);
    let identity = Arc::new(Identity::new(lineage.incarnation, node.process(), place, security));
    tokio::spawn(relocation::search(Arc::clone(&identity)));
    if let Err(error) = handle.volume().watch(&config.data, config.disk_bytes_reserved) {
        tracing::warn!(%error, "the free space is not known: no put is refused before the disk is full");
    }
    handle.monitor().watch(&config.data, store.reader());
    if lineage.is_on_trial() {
        tokio::spawn(finish_restore(lineage, handle.serving()));
    }
    let [n, r, w] = cluster.quorums();
    let quorums = Quorums { n, r, w };
    let peers = Peers::new(Arc::clone(&identity), faults.clone(), handle.clone(), quorums);
    tokio::spawn(faults.clone().run(crash));
    let (spans, exporting) = start_traces(&config);
    let index_bytes_max = config.index_bytes_max;
    let quotas = identity.security.as_ref().map(Security::quotas);
    let network = Network { faults: faults.clone(), delay: Duration::from_millis(config.region_delay_ms) };
    let regions =
        Regions::new(handle.clone(), network.clone(), identity.security.clone().zip(config.security_dir.clone()));
    let parts = Parts { node, store, syncer, clock, inbox, peers, regions, faults, spans, index_bytes_max, quotas };
    let engine = start_engine(parts)?;
    let redis = services.complete((peer_port, redis_port), &config, &handle, identity, network);
    let ended = run(engine, stop, &handle, &mut services.tasks, redis).await;
    services.close().await;
    if let Some(exporting) = exporting {
        let _ = tokio::time::timeout(traces::FLUSH_MAX, exporting).await;
    }
    match ended? {
        End::Stopped => tracing::info!("stopped cleanly"),
        End::Halted(why) => return Err(ServeError::Halted(why)),
    }
    Ok(())
}

/// The result of a step of the opening, or `None` if `stop` completes first.
async fn unless_stopped<T>(
    step: impl Future<Output = Result<T, ServeError>>,
    stop: impl Future<Output = ()>,
) -> Result<Option<T>, ServeError> {
    tokio::select! {
        outcome = step => outcome.map(Some),
        () = stop => {
            tracing::info!("stopped while opening the data");
            Ok(None)
        }
    }
}

fn dir_failed(config: &Config, error: std::io::Error) -> DirError {
    DirError::Io { path: config.data.clone(), error }
}

/// Makes the incarnation of a copy final once the node serves.
async fn finish_restore(lineage: Lineage, mut serving: watch::Receiver<bool>) {
    if serving.wait_for(|serves| *serves).await.is_err() {
        return;
    }
    if let Ok(Err(error)) = tokio::task::spawn_blocking(move || lineage.finish()).await {
        tracing::warn!(%error, "the end of the restore is not noted; the next start does that");
    }
}

/// Waits for the engine to end. Asks it to stop when `stop` completes or a service ends.
async fn run(
    mut engine: oneshot::Receiver<Result<End, ServeError>>,
    stop: impl Future<Output = ()>,
    handle: &Handle,
    services: &mut JoinSet<Result<(), ServeError>>,
    redis: Option<redis::Listener>,
) -> Result<End, ServeError> {
    let gone = |_| Err(ServeError::Serve("the engine ended without a result".to_owned()));
    tokio::select! {
        end = &mut engine => return end.unwrap_or_else(gone),
        Some(service) = services.join_next() => {
            let failure = service.map_err(|error| ServeError::Serve(error.to_string())).and_then(|ended| ended);
            tracing::error!(?failure, "a service ended; stopping");
        }
        () = stop => tracing::info!("stopping: finishing the requests in flight and refusing new ones"),
    }
    if let Some(redis) = redis {
        redis.drain().await;
    }
    handle.send(Job::Stop { until: Instant::now() + STOP_TIMEOUT }).await;
    engine.await.unwrap_or_else(gone)
}

/// The port for Redis clients, with the number of connections that it takes.
type RedisPort = Option<(TcpSocket, usize)>;

/// Binds all ports. The second result is that for peers.
async fn bind(config: &Config) -> Result<(Ports, TcpListener, RedisPort), ServeError> {
    let listen = |address: SocketAddr, use_of: &'static str| async move {
        TcpListener::bind(address).await.map_err(|error| ServeError::Bind { address, use_of, error })
    };
    let files = connections::raise_file_limit() / if config.redis.is_empty() { 1 } else { 2 };
    let clients_max = files.min(config.connections_max as usize);
    let client = listen(config.listen_client, "clients").await?;
    let peer = listen(config.listen_peer, "peers").await?;
    let admin = listen(config.listen_admin, "operators").await?;
    let metrics = listen(config.listen_metrics, "metrics").await?;
    let (address, use_of) = (config.listen_redis, "Redis clients");
    let redis = (!config.redis.is_empty()).then(|| redis::bind(address)).transpose();
    let redis = redis.map_err(|error| ServeError::Bind { address, use_of, error })?;
    Ok((Ports { clients_max, client, admin, metrics }, peer, redis.map(|socket| (socket, clients_max))))
}

/// Carries out an injected crash. It ends the process as if it had been killed.
fn crash(experiment: &str) {
    tracing::error!("injected crash, as {experiment} asks: this process ends now");
    std::process::abort();
}

/// Starts the recorder of traces, and the task that sends them to the collector until the engine
/// has ended. Without a collector there is neither.
fn start_traces(config: &Config) -> (Option<Spans>, Option<JoinHandle<()>>) {
    config.traces.ignored.iter().for_each(|what| tracing::warn!("{what}"));
    let Some(collector) = &config.traces.collector else { return (None, None) };
    match Exporter::new(collector, &config.name) {
        Ok((exporter, task)) => (Some(Spans::new(exporter, config.traces.sample)), Some(tokio::spawn(task.run()))),
        Err(error) => {
            tracing::warn!(endpoint = %collector.endpoint, %error, "no traces are recorded");
            (None, None)
        }
    }
}

/// Starts the engine on a thread of its own, unless the runtime has only one thread. Then it shares that.
fn start_engine(parts: Parts) -> Result<oneshot::Receiver<Result<End, ServeError>>, ServeError> {
    let (ended, end) = oneshot::channel();
    let life = async move {
        let outcome = async { Ok(Engine::start(parts)?.run().await) }.await;
        drop(ended.send(outcome));
    };
    let runtime = tokio::runtime::Handle::current();
    if runtime.runtime_flavor() == RuntimeFlavor::CurrentThread {
        runtime.spawn(life);
    } else {
        let thread = std::thread::Builder::new().name("driftkv-engine".to_owned());
        thread.spawn(move || runtime.block_on(life)).map_err(ServeError::Thread)?;
    }
    Ok(end)
}

/// The services of a node. Their ports answer from the start, but `Kv` and `Admin` come when the data is open.
struct Services {
    tasks: JoinSet<Result<(), ServeError>>,
    kv: watch::Sender<Option<KvService>>,
    admin: watch::Sender<Option<AdminServer<AdminApi>>>,
    /// Why they have not come yet.
    opening: watch::Sender<Opening>,
    closing: watch::Sender<bool>,
}

impl Services {
    /// Serves all ports but that for peers.
    async fn start(
        ports: Ports,
        config: &Config,
        handle: &Handle,
        faults: Faults,
        gate: Gate,
        security: Option<Security>,
    ) -> Result<Services, ServeError> {
        let (mut tasks, (closing, closed)) = (JoinSet::new(), watch::channel(false));
        let health =
            Health::new(handle.serving(), handle.liveness().clone(), handle.syncing().clone(), handle.drain().clone())
                .await;
        let described = |service| reflection(service).map_err(|error| ServeError::Serve(error.to_string()));
        let opening = watch::Sender::new(opening::under_way(&Progress::default()));
        let ((kv, gated_kv), (admin, gated_admin)) =
            (StartupGate::new(opening.subscribe()), StartupGate::new(opening.subscribe()));
        let clients = Port::new(gated_kv.clone(), health.service(), described(kv_server::SERVICE_NAME)?);
        let clients = Bounded::new(clients, KvApi::new(handle.clone(), config.cluster).request_bytes_max());
        let http_api = HttpApi::new(config, handle.clone(), gated_kv, clients.uploads(), security.clone());
        // On a secured node, the guard of the port checks the admin token.
        let guarded = Guarded::new(gated_admin, if security.is_some() { Gate::new(None) } else { gate });
        let operators = Port::new(guarded, health.service(), described(admin_server::SERVICE_NAME)?);
        let operators = Bounded::new(operators, crate::api::admin::REQUEST_BYTES_MAX);
        tasks.spawn(listen(
            ports.client,
            ports.clients_max,
            (clients, Some(http_api)),
            (security.clone(), PortKind::Client),
            closed.clone(),
        ));
        tasks.spawn(listen(
            ports.admin,
            connections::OTHERS_MAX,
            (operators, None),
            (security.clone(), PortKind::Admin),
            closed.clone(),
        ));
        let web = Web::new(handle.clone(), faults, security);
        tasks.spawn(async move {
            web.serve(ports.metrics, closed).await;
            Ok(())
        });
        tasks.spawn(async move {
            health.watch().await;
            Ok(())
        });
        Ok(Services { tasks, kv, admin, opening, closing })
    }

    /// Begins to serve peers and Redis clients, and lets the calls of clients and operators through.
    fn complete(
        &mut self,
        (port, redis_port): (TcpListener, RedisPort),
        config: &Config,
        handle: &Handle,
        identity: Arc<Identity>,
        network: Network,
    ) -> Option<redis::Listener> {
        tokio::spawn(drain::run(handle.clone(), Arc::clone(&identity)));
        let (scripts, faults) = (redis::Scripts::default(), network.faults.clone());
        let pubsub =
            redis::PubSub::start(config, Arc::clone(&identity), faults.clone(), handle.metrics().pubsub().clone());
        let peer =
            PeerApi::new(Arc::clone(&identity), faults.clone(), handle.clone(), scripts.clone(), Arc::clone(&pubsub));
        let peer =
            PeerServer::new(peer).max_decoding_message_size(FRAME_BYTES_MAX).max_encoding_message_size(FRAME_BYTES_MAX);
        let peer = Bounded::new(peer, FRAME_BYTES_MAX);
        self.tasks.spawn(listen(
            port,
            connections::OTHERS_MAX,
            (peer, None),
            (identity.security.clone(), PortKind::Peer),
            self.closing.subscribe(),
        ));
        let kv =
            KvApi::new(handle.clone(), config.cluster).with_buckets(config.buckets.clone()).with_name(&config.name);
        self.kv.send_replace(Some(kv.clone().into_service().with_regions(RegionApi::service(handle.clone(), network))));
        self.admin
            .send_replace(Some(AdminApi::new(handle.clone(), faults, config, Arc::clone(&identity)).into_service()));
        redis_port.map(|port| redis::Listener::start(port, config, kv, identity, scripts, pubsub))
    }

    /// Closes the ports, and gives the streams a moment to end.
    async fn close(mut self) {
        self.closing.send_replace(true);
        let _ = tokio::time::timeout(STREAMS_TIMEOUT, async { while self.tasks.join_next().await.is_some() {} }).await;
        self.tasks.shutdown().await;
    }
}

//! Three nodes of Cassandra, from Maven Central. Its log is synced in groups before a put is
//! acknowledged, and reads and writes ask a quorum.
//! The nodes have addresses of their own on loopback, because they all use the same ports.

use std::fs;
use std::path::Path;
use std::process::Command;

use bytes::Bytes;
use driftkv_harness::cluster::free_address;
use scylla::client::session::Session;
use scylla::client::session_builder::SessionBuilder;
use scylla::statement::Consistency;
use scylla::statement::prepared::PreparedStatement;

use super::processes::Processes;
use super::store::{Store, missing, name};

/// The version that `cassandra.xml` names.
const VERSION: &str = "5.0.9";
const HEAP: &str = "2G";
/// How long puts wait for others before the log is synced. Cassandra has no smaller unit.
const GROUP_WINDOW: &str = "1ms";
/// What Java must open to Cassandra (its file `jvm17-server.options`).
const OPENED: [&str; 15] = [
    "java.base/java.io",
    "java.base/java.lang",
    "java.base/java.lang.module",
    "java.base/java.nio",
    "java.base/java.util",
    "java.base/java.util.concurrent",
    "java.base/java.util.concurrent.atomic",
    "java.base/jdk.internal.loader",
    "java.base/jdk.internal.math",
    "java.base/jdk.internal.module",
    "java.base/jdk.internal.ref",
    "java.base/jdk.internal.reflect",
    "java.base/jdk.internal.util.jar",
    "java.base/sun.nio.ch",
    "jdk.management/com.sun.management.internal",
];
const EXPORTED: [&str; 7] = [
    "java.base/java.lang.ref",
    "java.base/jdk.internal.misc",
    "java.management.rmi/com.sun.jmx.remote.internal.rmi",
    "java.rmi/sun.rmi.registry",
    "java.rmi/sun.rmi.server",
    "java.sql/java.sql",
    "jdk.unsupported/sun.misc",
];

/// Three nodes of Cassandra.
pub struct Cassandra {
    processes: Processes,
    session: Session,
    put: PreparedStatement,
    get: PreparedStatement,
}

impl Cassandra {
    /// Starts the nodes. Errors: Java or Maven is missing, or Maven cannot load Cassandra.
    pub async fn start() -> Result<Self, String> {
        let mut processes = Processes::new()?;
        let classes = classes(processes.home())?;
        let [storage, native] = [free_address().port(), free_address().port()];
        for number in 2..5 {
            // They join one after the other, so that each chooses other tokens.
            let address = format!("127.0.0.{number}");
            let directory = processes.home().join(&address);
            fs::create_dir(&directory).map_err(|error| error.to_string())?;
            write(&directory, "cassandra.yaml", &configuration(&address, [storage, native], &directory))?;
            write(&directory, "logback.xml", LOG)?;
            processes.start(java(&directory, &classes))?;
            let end = format!("{address}:{native}");
            processes.ready(async || tokio::net::TcpStream::connect(&end).await.ok()).await?;
        }
        let (session, put, get) = connect(&format!("127.0.0.2:{native}")).await.map_err(|error| error.to_string())?;
        Ok(Self { processes, session, put, get })
    }
}

/// Lets Maven load Cassandra, and returns the paths of its classes.
fn classes(home: &Path) -> Result<String, String> {
    write(home, "pom.xml", include_str!("cassandra.xml"))?;
    let mut maven = Command::new("mvn");
    maven.current_dir(home).args(["-q", "-B", "dependency:build-classpath", "-Dmdep.outputFile=classes"]);
    let reported =
        maven.output().map_err(|error| format!("there is no program `mvn` ({error}); Debian has it in maven"))?;
    if !reported.status.success() {
        return Err(format!("Maven cannot load Cassandra:\n{}", String::from_utf8_lossy(&reported.stdout)));
    }
    fs::read_to_string(home.join("classes")).map_err(|error| error.to_string())
}

fn java(directory: &Path, classes: &str) -> Command {
    let mut java = Command::new("java");
    java.args(OPENED.map(|package| format!("--add-opens={package}=ALL-UNNAMED")));
    java.args(EXPORTED.map(|package| format!("--add-exports={package}=ALL-UNNAMED")));
    let file = |name: &str| directory.join(name).display().to_string();
    java.args([
        "-Djdk.attach.allowAttachSelf=true".to_owned(),
        format!("-Xms{HEAP}"),
        format!("-Xmx{HEAP}"),
        format!("-Dcassandra.config=file:{}", file("cassandra.yaml")),
        format!("-Dcassandra.storagedir={}", file("data")),
        format!("-Dlogback.configurationFile={}", file("logback.xml")),
    ]);
    java.args(["-cp", classes, "org.apache.cassandra.service.CassandraDaemon"]);
    java
}

const LOG: &str = r#"<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%level %msg%n</pattern></encoder></appender>
  <root level="WARN"><appender-ref ref="out"/></root>
</configuration>
"#;

fn configuration(address: &str, [storage, native]: [u16; 2], directory: &Path) -> String {
    let data = directory.join("data");
    let data = data.display();
    format!(
        "cluster_name: race\n\
         num_tokens: 16\n\
         auto_bootstrap: false\n\
         partitioner: org.apache.cassandra.dht.Murmur3Partitioner\n\
         endpoint_snitch: SimpleSnitch\n\
         seed_provider:\n\
         - class_name: org.apache.cassandra.locator.SimpleSeedProvider\n  \
           parameters:\n  \
           - seeds: 127.0.0.2\n\
         listen_address: {address}\n\
         rpc_address: {address}\n\
         storage_port: {storage}\n\
         native_transport_port: {native}\n\
         commitlog_sync: group\n\
         commitlog_sync_group_window: {GROUP_WINDOW}\n\
         data_file_directories: [{data}/tables]\n\
         commitlog_directory: {data}/log\n\
         saved_caches_directory: {data}/caches\n\
         hints_directory: {data}/hints\n\
         cdc_raw_directory: {data}/cdc\n"
    )
}

fn write(directory: &Path, name: &str, text: &str) -> Result<(), String> {
    let path = directory.join(name);
    fs::write(&path, text).map_err(|error| format!("{}: {error}", path.display()))
}

type Failure = Box<dyn std::error::Error + Send + Sync>;

async fn connect(address: &str) -> Result<(Session, PreparedStatement, PreparedStatement), Failure> {
    let session = SessionBuilder::new().known_node(address).build().await?;
    let replication = "{'class': 'SimpleStrategy', 'replication_factor': 3}";
    session.query_unpaged(format!("CREATE KEYSPACE race WITH replication = {replication}"), ()).await?;
    session.query_unpaged("CREATE TABLE race.kv (k text PRIMARY KEY, v blob)", ()).await?;
    session.await_schema_agreement().await?;
    let mut put = session.prepare("INSERT INTO race.kv (k, v) VALUES (?, ?)").await?;
    let mut get = session.prepare("SELECT v FROM race.kv WHERE k = ?").await?;
    [&mut put, &mut get].into_iter().for_each(|statement| statement.set_consistency(Consistency::Quorum));
    Ok((session, put, get))
}

impl Store for Cassandra {
    fn settings(&self) -> String {
        format!(
            "Cassandra {VERSION}: replication factor 3, QUORUM, log synced in groups of {GROUP_WINDOW}, heap {HEAP}"
        )
    }

    fn pids(&self) -> Vec<u32> {
        self.processes.pids()
    }

    async fn put(&self, key: u64, value: Bytes) -> Result<(), String> {
        let reply = self.session.execute_unpaged(&self.put, (name(key), value)).await;
        reply.map(|_| ()).map_err(|error| error.to_string())
    }

    async fn get(&self, key: u64) -> Result<(), String> {
        let reply = self.session.execute_unpaged(&self.get, (name(key),)).await.map_err(|error| error.to_string())?;
        let rows = reply.into_rows_result().map_err(|error| error.to_string())?;
        if rows.rows_num() == 0 { Err(missing(key)) } else { Ok(()) }
    }
}

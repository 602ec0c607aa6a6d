//! The flags of the operator, with their environment variables and the text of `--help`.

use std::net::SocketAddr;
use std::time::Duration;

use clap::{Arg, CommandFactory, FromArgMatches, Parser, Subcommand};
use driftkv_proto::listen::every_address;

use crate::spec::PodsSpec;

/// Turns KVCluster resources into running clusters, and keeps them running.
#[derive(Clone, Debug, Parser)]
#[command(name = "driftkv-operator", version, max_term_width = 120)]
pub struct Args {
    /// Another task than watching KVClusters
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Watch only this namespace. May be repeated. By default, the operator watches all namespaces,
    /// which needs a ClusterRole
    #[arg(long = "namespace", env = "DRIFTKV_OPERATOR_NAMESPACES", value_name = "NAMESPACE", value_delimiter = ',')]
    pub namespaces: Vec<String>,
    /// The image for nodes whose spec names none
    #[arg(long, env = "DRIFTKV_OPERATOR_IMAGE", value_name = "IMAGE",
          default_value = concat!("driftkv:", env!("CARGO_PKG_VERSION")))]
    pub image: String,
    /// Where to serve /metrics, /healthz and /readyz over HTTP/1
    #[arg(long, env = "DRIFTKV_OPERATOR_LISTEN", value_name = "IP:PORT", default_value_t = every_address(8080))]
    pub listen: SocketAddr,
    /// Act only while holding the lease. Needed as soon as two operators may run at once
    #[arg(long, env = "DRIFTKV_OPERATOR_ELECTION", action = clap::ArgAction::Set, value_name = "BOOL",
          default_value_t = true)]
    pub election: bool,
    /// The namespace of the lease. The default is the operator's own namespace
    #[arg(long, env = "DRIFTKV_OPERATOR_LEASE_NAMESPACE", value_name = "NAMESPACE")]
    pub lease_namespace: Option<String>,
    /// The name of the lease. Operators that share a lease take turns
    #[arg(long, env = "DRIFTKV_OPERATOR_LEASE_NAME", value_name = "NAME", default_value = "driftkv-operator")]
    pub lease_name: String,
    /// The name of this operator in the lease. The default is made of host name and process id
    #[arg(long, env = "DRIFTKV_OPERATOR_IDENTITY", value_name = "NAME")]
    pub identity: Option<String>,
    /// Allow experiments (annotations of chaos.driftkv.io). This is the first of three
    /// opt-ins. The others are the label chaos.driftkv.io/allowed=true on the namespace, and
    /// spec.allowFaults
    #[arg(long, env = "DRIFTKV_OPERATOR_ALLOW_CHAOS", action = clap::ArgAction::Set, value_name = "BOOL", num_args = 0..=1,
          require_equals = true, default_missing_value = "true", default_value_t = false)]
    pub allow_chaos: bool,
    /// Send traces of passes to this OpenTelemetry collector, which must accept OTLP over gRPC. By
    /// default, none are recorded
    /// [env: also OTEL_EXPORTER_OTLP_ENDPOINT]
    #[arg(long, env = "DRIFTKV_OPERATOR_OTLP_ENDPOINT", value_name = "http://HOST:PORT", value_parser = collector)]
    pub otlp_endpoint: Option<String>,
    /// Run the nodes as user and group 65532. With false, Kubernetes chooses user and group, as
    /// OpenShift requires
    #[arg(long, env = "DRIFTKV_OPERATOR_FIXED_USER", action = clap::ArgAction::Set, value_name = "BOOL",
          default_value_t = true)]
    pub fixed_user: bool,
    /// A label for the ServiceMonitor of each cluster, by which your Prometheus selects it. May be
    /// repeated
    #[arg(long = "monitor-label", env = "DRIFTKV_OPERATOR_MONITOR_LABELS", value_name = "KEY=VALUE",
          value_delimiter = ',', value_parser = label)]
    pub monitor_labels: Vec<(String, String)>,
    /// Which lines to log: error, warn, info, debug, trace, or a filter
    #[arg(long, env = "DRIFTKV_OPERATOR_LOG_LEVEL", value_name = "FILTER", default_value = "info")]
    pub log_level: String,
    /// Write log lines as text for people, or as JSON objects
    #[arg(long, env = "DRIFTKV_OPERATOR_LOG_FORMAT", value_name = "FORMAT", default_value = "text",
          value_parser = ["text", "json"])]
    pub log_format: String,
}

impl Args {
    /// Reads the flags and the environment of this process. With wrong ones, the process ends here.
    ///
    /// Compose files and templates leave empty variables where nothing is set, so those do not count.
    pub fn read() -> Args {
        let is_empty = |flag: &Arg| flag.get_env().and_then(std::env::var_os).is_some_and(|value| value.is_empty());
        let flags = Args::command();
        let flags = flags.mut_args(|flag| if is_empty(&flag) { flag.env(None::<&'static str>) } else { flag });
        Args::from_arg_matches(&flags.get_matches()).unwrap_or_else(|error| error.exit())
    }
}

/// The other tasks of the program.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Create a KVCluster of three nodes, write and read through quorums, and delete it with its
    /// data. `helm test` runs this
    Selftest(Selftest),
}

/// The flags of a selftest.
#[derive(Clone, Debug, clap::Args)]
pub struct Selftest {
    /// The namespace for the test. An operator must watch it
    #[arg(long = "namespace", id = "selftest-namespace", value_name = "NAMESPACE")]
    pub namespace: String,
    /// The name of the KVCluster. If an earlier selftest left one of this name, it is deleted
    /// first. Any other KVCluster of this name is not touched, and neither are volumes without a
    /// KVCluster
    #[arg(long, value_name = "NAME", default_value = "selftest")]
    pub name: String,
    /// The image of the nodes. The default is the operator's choice
    #[arg(long = "image", id = "selftest-image", value_name = "IMAGE")]
    pub image: Option<String>,
    /// The size of each node's volume
    #[arg(long, value_name = "SIZE", default_value = "64Mi")]
    pub storage_size: String,
    /// The StorageClass of the volumes. The default is that of the Kubernetes cluster
    #[arg(long, value_name = "NAME")]
    pub storage_class: Option<String>,
    /// spec.pods of the KVCluster as JSON, such as {"imagePullSecrets": [{"name": "registry"}]}
    #[arg(long, value_name = "JSON", default_value = "{}", value_parser = pods)]
    pub pods: PodsSpec,
    /// The time for the test, up to the last read. Deleting everything may take 90 s more
    #[arg(long, value_name = "TIME", default_value = "180s", value_parser = time)]
    pub timeout: Duration,
}

/// Accepts the same addresses as the nodes do (`node/src/config/rules.rs`).
fn collector(text: &str) -> Result<String, String> {
    let uri = text.parse::<hyper::Uri>().ok();
    let is_address = uri.is_some_and(|uri| uri.scheme_str() == Some("http") && uri.port().is_some());
    let refusal = || "it must be http://HOST:PORT, such as http://localhost:4317".to_owned();
    is_address.then(|| text.to_owned()).ok_or_else(refusal)
}

/// Reads a label as Kubernetes allows it.
fn label(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("it must be KEY=VALUE, such as release=prometheus")?;
    let is_word = |text: &str| {
        let is_inner = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let mut ends = text.chars().next().into_iter().chain(text.chars().next_back());
        text.len() <= 63 && text.chars().all(is_inner) && ends.all(|c| c.is_ascii_alphanumeric())
    };
    let (domain, name) = key.split_once('/').unwrap_or(("x", key));
    let is_domain = domain.len() <= 253 && domain.split('.').all(|part| !part.is_empty() && is_word(part));
    if !is_domain || name.is_empty() || !is_word(name) || !is_word(value) {
        return Err("a label has letters and digits, with - _ . only in between, and at most 63 of them".to_owned());
    }
    Ok((key.to_owned(), value.to_owned()))
}

/// Reads the settings of pods as JSON.
fn pods(text: &str) -> Result<PodsSpec, String> {
    serde_json::from_str(text).map_err(|error| format!("it must be spec.pods of a KVCluster as JSON: {error}"))
}

/// Reads a time such as `90s` or `1m30s`.
fn time(text: &str) -> Result<Duration, String> {
    let ms = driftkv_user_io::duration::ms(text)?;
    let is_in_bounds = (1_000..=86_400_000).contains(&ms);
    is_in_bounds.then(|| Duration::from_millis(ms)).ok_or_else(|| "it must be from 1s to a day".to_owned())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use std::time::Duration;

    use clap::{CommandFactory, Parser};

    use super::{Args, Command, every_address, time};

    #[test]
    fn the_command_line_is_consistent() {
        Args::command().debug_assert();
    }

    #[test]
    fn a_selftest_has_a_namespace_of_its_own() {
        let words = ["driftkv-operator", "--namespace=a", "selftest", "--namespace=b", "--timeout=3m"];
        let args = Args::try_parse_from(words).unwrap();
        let Some(Command::Selftest(selftest)) = args.command else { panic!("{args:?}") };
        assert_eq!((args.namespaces, selftest.namespace), (vec!["a".to_owned()], "b".to_owned()));
        assert_eq!(selftest.timeout, Duration::from_secs(180));
        assert!(Args::try_parse_from(["driftkv-operator", "selftest"]).is_err(), "it must be told where");
    }

    #[test]
    fn a_selftest_takes_the_settings_of_its_pods_as_the_chart_writes_them() {
        let read = |pods: &str| {
            let words = ["driftkv-operator", "selftest", "--namespace=b", &format!("--pods={pods}")];
            Args::try_parse_from(words).map(|args| args.command)
        };
        let written = r#"{"imagePullSecrets":[{"name":"registry"}],"tolerations":[{"key":"a","operator":"Exists"}]}"#;
        let Ok(Some(Command::Selftest(selftest))) = read(written) else { panic!("{written} is not read") };
        assert_eq!((selftest.pods.image_pull_secrets.len(), selftest.pods.tolerations.len()), (1, 1));
        assert!(read(r#"{"imagePullSecret":"registry"}"#).unwrap_err().to_string().contains("imagePullSecret"));
    }

    #[test]
    fn a_collector_that_is_no_address_is_refused_with_what_is_allowed() {
        for wrong in ["foo", "localhost:4317", "https://localhost:4317", "http://localhost", ""] {
            let error = Args::try_parse_from(["driftkv-operator", &format!("--otlp-endpoint={wrong}")]).unwrap_err();
            let said = error.to_string();
            assert!(said.contains("http://HOST:PORT, such as http://localhost:4317"), "{wrong}: {said}");
            assert_eq!(error.exit_code(), 2);
        }
        assert!(Args::try_parse_from(["driftkv-operator", "--otlp-endpoint=http://localhost:4317"]).is_ok());
    }

    #[test]
    fn without_an_address_it_listens_on_every_one() {
        assert_eq!(Args::parse_from(["driftkv-operator"]).listen, every_address(8080));
        let given = Args::parse_from(["driftkv-operator", "--listen=127.0.0.1:9"]).listen;
        assert_eq!(given.to_string(), "127.0.0.1:9");
    }

    #[test]
    fn labels_of_monitors_are_read_as_kubernetes_takes_them() {
        let read = |text: &str| {
            let args = Args::try_parse_from(["driftkv-operator", &format!("--monitor-label={text}")]);
            args.map(|args| args.monitor_labels)
        };
        let label = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        assert_eq!(
            read("release=p,team.example/name=db").unwrap(),
            [label("release", "p"), label("team.example/name", "db")]
        );
        for wrong in ["release", "=p", "a b=c", "a=b c", "/a=b", "a/b/c=d", "a=-b"] {
            assert!(read(wrong).unwrap_err().to_string().contains("monitor-label"), "{wrong}");
        }
    }

    #[test]
    fn times_carry_their_unit() {
        for (text, seconds) in [("90s", 90), ("3m", 180), ("1m30s", 90), ("1h", 3_600)] {
            assert_eq!(time(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
        for wrong in ["", "90", "s", "-1s", "0s", "0", "500ms", "99999999999999999999m", "1441m", "25h"] {
            assert!(time(wrong).is_err(), "{wrong}");
        }
    }
}

//! Reads the variables by which OpenTelemetry lets a platform say, for all its programs at once,
//! where traces go and how many there are. The names and their meanings are those of the
//! OpenTelemetry specification.
//!
//! Invariants: nothing in them is an error. What cannot be followed is ignored, and `ignored` says
//! why. Words may have capital letters.
//! Not here: the service's name and its attributes (`resource`), and headers, which the exporters
//! read themselves.

pub mod resource;

const DISABLED: &str = "OTEL_SDK_DISABLED";
const EXPORTER: &str = "OTEL_TRACES_EXPORTER";
const SAMPLER: &str = "OTEL_TRACES_SAMPLER";
const SAMPLER_ARG: &str = "OTEL_TRACES_SAMPLER_ARG";
/// Of two variables, the first is for traces alone. It wins.
const ENDPOINT: [&str; 2] = ["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT"];
const PROTOCOL: [&str; 2] = ["OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL"];
const INSECURE: [&str; 2] = ["OTEL_EXPORTER_OTLP_TRACES_INSECURE", "OTEL_EXPORTER_OTLP_INSECURE"];
/// No program of ours follows these.
const UNUSED: [&str; 10] = [
    "OTEL_EXPORTER_OTLP_CERTIFICATE",
    "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE",
    "OTEL_EXPORTER_OTLP_CLIENT_KEY",
    "OTEL_EXPORTER_OTLP_COMPRESSION",
    "OTEL_EXPORTER_OTLP_TIMEOUT",
    "OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE",
    "OTEL_EXPORTER_OTLP_TRACES_CLIENT_CERTIFICATE",
    "OTEL_EXPORTER_OTLP_TRACES_CLIENT_KEY",
    "OTEL_EXPORTER_OTLP_TRACES_COMPRESSION",
    "OTEL_EXPORTER_OTLP_TRACES_TIMEOUT",
];
/// The path at which collectors take traces over HTTP.
const HTTP_PATH: &str = "/v1/traces";
/// The port on which collectors listen for HTTP by default.
const HTTP_PORT: &str = ":4318";

/// Where traces go, and how many there are.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Traces {
    /// Who gets the traces. With `None`, none are recorded.
    pub collector: Option<Collector>,
    /// Of the requests whose caller has not decided it, the share to record, from 0 to 1. `None`:
    /// the environment does not say.
    pub share: Option<f64>,
    /// A sentence for each thing in the environment that is ignored.
    pub ignored: Vec<String>,
}

/// A collector of traces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collector {
    /// `http://HOST:PORT`. For [`Protocol::Http`], the path follows.
    pub endpoint: String,
    /// What it understands.
    pub protocol: Protocol,
}

/// How traces travel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// OTLP over gRPC.
    Grpc,
    /// OTLP as protobuf over HTTP.
    Http,
}

/// Decides by the environment, in which `value` looks up a variable.
///
/// `own`: the endpoint in the program's own settings, which takes gRPC. It wins over the variables,
/// but `OTEL_SDK_DISABLED` holds for it too. `unused`: more variables that have no effect on this
/// program.
pub fn read(own: Option<&str>, unused: &[&str], value: impl Fn(&str) -> Option<String>) -> Traces {
    let mut reader = Reader { value, ignored: Vec::new() };
    let collector = match own {
        Some(endpoint) => Some(Collector { endpoint: endpoint.to_owned(), protocol: Protocol::Grpc }),
        None => reader.collector(),
    };
    if collector.is_none() {
        return Traces { ignored: reader.ignored, ..Traces::default() };
    }
    if reader.is_true(&[DISABLED]) {
        reader.ignored.push(format!("no traces are sent, because {DISABLED} is true"));
        return Traces { ignored: reader.ignored, ..Traces::default() };
    }
    let unused = UNUSED.iter().chain(unused).filter(|name| reader.value(name).is_some());
    let unused: Vec<&str> = unused.copied().collect();
    if !unused.is_empty() {
        reader.ignored.push(format!("these variables have no effect here: {}", unused.join(", ")));
    }
    let share = reader.share();
    Traces { collector, share, ignored: reader.ignored }
}

struct Reader<F> {
    value: F,
    ignored: Vec<String>,
}

impl<F: Fn(&str) -> Option<String>> Reader<F> {
    /// The value of a variable. An empty one counts as unset.
    fn value(&self, name: &str) -> Option<String> {
        (self.value)(name).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
    }

    /// The first of these variables that is set, with its value.
    fn first(&self, names: &[&'static str]) -> Option<(&'static str, String)> {
        names.iter().find_map(|name| Some((*name, self.value(name)?)))
    }

    fn is_true(&mut self, names: &[&'static str]) -> bool {
        let Some((name, text)) = self.first(names) else { return false };
        let is_true = text.eq_ignore_ascii_case("true");
        if !is_true && !text.eq_ignore_ascii_case("false") {
            self.ignore(name, &text, "allowed is true or false, so it counts as false");
        }
        is_true
    }

    fn ignore(&mut self, name: &str, text: &str, why: &str) {
        self.ignored.push(format!("{name} is {text:?}: {why}"));
    }

    fn collector(&mut self) -> Option<Collector> {
        let (name, text) = self.first(&ENDPOINT)?;
        if let Some(exporters) = self.value(EXPORTER)
            && !exporters.split(',').any(|exporter| exporter.trim().eq_ignore_ascii_case("otlp"))
        {
            if !exporters.eq_ignore_ascii_case("none") {
                self.ignore(EXPORTER, &exporters, "only otlp is known, so no traces are sent");
            }
            return None;
        }
        let (scheme, rest) = match text.split_once("://") {
            Some(parts) => parts,
            None => (if self.is_true(&INSECURE) { "http" } else { "https" }, text.as_str()),
        };
        let (host, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        if !scheme.eq_ignore_ascii_case("http") || host.is_empty() {
            let why = "no traces are sent there, because only http://HOST:PORT can be reached, without TLS";
            self.ignore(name, &text, why);
            return None;
        }
        let protocol = self.protocol(host, path);
        let path = match protocol {
            Protocol::Grpc => String::new(),
            Protocol::Http if ENDPOINT.first() == Some(&name) => path.to_owned(),
            Protocol::Http => format!("{}{HTTP_PATH}", path.trim_end_matches('/')),
        };
        Some(Collector { endpoint: format!("http://{host}{path}"), protocol })
    }

    /// The protocol that is asked for. If there is none, port and path tell HTTP from gRPC.
    fn protocol(&mut self, host: &str, path: &str) -> Protocol {
        let is_http = host.ends_with(HTTP_PORT) || path.trim_end_matches('/').ends_with(HTTP_PATH);
        let likely = if is_http { Protocol::Http } else { Protocol::Grpc };
        let Some((name, text)) = self.first(&PROTOCOL) else { return likely };
        match text.to_ascii_lowercase().as_str() {
            "grpc" => Protocol::Grpc,
            "http/protobuf" => Protocol::Http,
            "http/json" => {
                self.ignore(name, &text, "traces are sent as http/protobuf");
                Protocol::Http
            }
            _ => {
                self.ignore(name, &text, "allowed is grpc or http/protobuf");
                likely
            }
        }
    }

    fn share(&mut self) -> Option<f64> {
        let text = self.value(SAMPLER)?;
        let sampler = text.to_ascii_lowercase();
        match sampler.strip_prefix("parentbased_").unwrap_or(&sampler) {
            "always_on" => Some(1.0),
            "always_off" => Some(0.0),
            "traceidratio" => Some(self.ratio()),
            _ => {
                let why = "allowed is always_on, always_off or traceidratio, each also after parentbased_";
                self.ignore(SAMPLER, &text, why);
                None
            }
        }
    }

    fn ratio(&mut self) -> f64 {
        let Some(text) = self.value(SAMPLER_ARG) else { return 1.0 };
        let ratio = text.parse::<f64>().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
        ratio.unwrap_or_else(|| {
            self.ignore(SAMPLER_ARG, &text, "allowed is a number from 0 to 1, so it counts as 1");
            1.0
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{Collector, Protocol, Traces, read};

    fn traces_of(variables: &[(&str, &str)]) -> Traces {
        let value = |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, text)| (*text).to_owned());
        read(None, &["OTEL_BSP_SCHEDULE_DELAY"], value)
    }

    fn reached(variables: &[(&str, &str)]) -> Option<(Protocol, String)> {
        let traces = traces_of(variables);
        assert_eq!(traces.ignored.is_empty(), traces.collector.is_some(), "{traces:?}");
        traces.collector.map(|Collector { endpoint, protocol }| (protocol, endpoint))
    }

    #[test]
    fn an_endpoint_may_be_written_in_every_way_that_the_specification_allows() {
        let grpc = |endpoint: &str| Some((Protocol::Grpc, endpoint.to_owned()));
        let http = |endpoint: &str| Some((Protocol::Http, endpoint.to_owned()));
        for (text, all, traces) in [
            ("http://c:4317", grpc("http://c:4317"), grpc("http://c:4317")),
            ("http://c:4317/", grpc("http://c:4317"), grpc("http://c:4317")),
            ("http://my-api-endpoint/", grpc("http://my-api-endpoint"), grpc("http://my-api-endpoint")),
            ("HTTP://[::1]:4317", grpc("http://[::1]:4317"), grpc("http://[::1]:4317")),
            ("http://c:4318", http("http://c:4318/v1/traces"), http("http://c:4318")),
            ("http://c:4318/mine/", http("http://c:4318/mine/v1/traces"), http("http://c:4318/mine/")),
        ] {
            assert_eq!(reached(&[("OTEL_EXPORTER_OTLP_ENDPOINT", text)]), all, "{text}");
            assert_eq!(reached(&[("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", text)]), traces, "{text} for traces");
        }
        for text in ["https://my-api-endpoint:443", "c:4317", "unix:///run/c", "http://", "http:///v1", "nonsense"] {
            assert_eq!(reached(&[("OTEL_EXPORTER_OTLP_ENDPOINT", text)]), None, "{text}");
        }
        let insecure = [("OTEL_EXPORTER_OTLP_ENDPOINT", "c:4317"), ("OTEL_EXPORTER_OTLP_INSECURE", "true")];
        assert_eq!(reached(&insecure), grpc("http://c:4317"));
    }

    #[test]
    fn what_is_for_traces_alone_wins_and_empty_is_unset() {
        let all = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://all:1");
        let endpoint = |traces| reached(&[all, ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", traces)]).unwrap().1;
        assert_eq!((endpoint("http://traces:1").as_str(), endpoint("").as_str()), ("http://traces:1", "http://all:1"));
        let protocols =
            [("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"), ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "http/protobuf")];
        assert_eq!(reached(&[&[all][..], &protocols].concat()).unwrap().0, Protocol::Http);
        assert_eq!(traces_of(&[]), Traces::default());
        assert_eq!(traces_of(&[("OTEL_EXPORTER_OTLP_ENDPOINT", " ")]), Traces::default());
    }

    #[test]
    fn a_protocol_or_an_exporter_that_is_not_known_is_reported() {
        let with = |name, text| traces_of(&[("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c:1"), (name, text)]);
        assert_eq!(with("OTEL_EXPORTER_OTLP_PROTOCOL", "HTTP/Protobuf").collector.unwrap().protocol, Protocol::Http);
        for (text, protocol) in [("http/json", Protocol::Http), ("thrift", Protocol::Grpc)] {
            let traces = with("OTEL_EXPORTER_OTLP_PROTOCOL", text);
            assert_eq!((traces.collector.unwrap().protocol, traces.ignored.len()), (protocol, 1), "{text}");
        }
        for (text, is_sent, ignored) in [
            ("otlp", true, 0),
            ("console, OTLP", true, 0),
            ("none", false, 0),
            ("None", false, 0),
            ("zipkin", false, 1),
        ] {
            let traces = with("OTEL_TRACES_EXPORTER", text);
            assert_eq!((traces.collector.is_some(), traces.ignored.len()), (is_sent, ignored), "{text}");
        }
        for unused in ["OTEL_BSP_SCHEDULE_DELAY", "OTEL_EXPORTER_OTLP_COMPRESSION"] {
            assert_eq!(with(unused, "5").ignored, [format!("these variables have no effect here: {unused}")]);
        }
    }

    #[test]
    fn samplers_become_a_share() {
        for (sampler, argument, share, ignored) in [
            ("parentbased_always_on", "", Some(1.0), 0),
            ("always_off", "", Some(0.0), 0),
            ("ParentBased_Always_Off", "", Some(0.0), 0),
            ("parentbased_traceidratio", "0.25", Some(0.25), 0),
            ("traceidratio", "", Some(1.0), 0),
            ("traceidratio", "2", Some(1.0), 1),
            ("traceidratio", "NaN", Some(1.0), 1),
            ("jaeger_remote", "endpoint=http://x", None, 1),
        ] {
            let endpoint = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c:1");
            let traces =
                traces_of(&[endpoint, ("OTEL_TRACES_SAMPLER", sampler), ("OTEL_TRACES_SAMPLER_ARG", argument)]);
            assert_eq!((traces.share, traces.ignored.len()), (share, ignored), "{sampler} {argument}");
        }
    }

    #[test]
    fn the_own_endpoint_wins_and_only_disabling_all_programs_holds_for_it_too() {
        let own = |disabled: &str| {
            let value = |name: &str| match name {
                "OTEL_SDK_DISABLED" => Some(disabled.to_owned()),
                "OTEL_EXPORTER_OTLP_ENDPOINT" => Some("https://theirs".to_owned()),
                "OTEL_EXPORTER_OTLP_PROTOCOL" => Some("http/json".to_owned()),
                _ => None,
            };
            read(Some("http://mine:1"), &[], value)
        };
        let mine = Collector { endpoint: "http://mine:1".to_owned(), protocol: Protocol::Grpc };
        for text in ["false", "FALSE", ""] {
            assert_eq!(own(text), Traces { collector: Some(mine.clone()), ..Traces::default() }, "{text}");
        }
        let one = own("1");
        assert_eq!(one.collector, Some(mine));
        assert_eq!(one.ignored, ["OTEL_SDK_DISABLED is \"1\": allowed is true or false, so it counts as false"]);
        for text in ["true", "TRUE"] {
            assert_eq!((own(text).collector, own(text).ignored.len()), (None, 1), "{text}");
        }
    }
}

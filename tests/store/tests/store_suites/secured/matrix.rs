//! Every call, on every port, in every mode, for every kind of caller.

use std::collections::BTreeSet;
use std::sync::Arc;

use driftkv_harness::cluster::keyring::{Keyring, now};
use driftkv_harness::cluster::{Cluster, eventually};
use driftkv_harness::http::{Http, VERSIONS, Version};
use driftkv_harness::page::{self, Page};
use driftkv_operator::credentials::{ClusterCredentials, secret};
use driftkv_operator::spec::SecurityMode::{self, Disabled, Optional, Required};
use driftkv_operator::spec::SecuritySpec;
use driftkv_proto::error::from_status;
use driftkv_proto::security::folder::{CERTIFICATE, KEY};
use driftkv_proto::security::tls::{self, Tls};
use driftkv_proto::v1::{BootstrapRequest, DigestsReply, DigestsRequest, ErrorCode};
use rcgen::{CertificateParams, DistinguishedName, DnType, Issuer, KeyPair};
use rustls::sign::CertifiedKey;
use tonic::Code;
use tonic::transport::Channel;

use super::calls::{self, Needs, Row, SESSION};
use super::routes::routes;
use super::{DAY, one_node, user};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Port {
    Client,
    Peer,
    Admin,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Wire {
    Clear,
    Tls,
    Member,
    Foreign,
    Expired,
    Misnamed,
}

/// The name of a user, `admin`, `unknown`, or nothing.
type Token = Option<&'static str>;

const CALLERS: [(Wire, Token); 17] = [
    (Wire::Clear, None),
    (Wire::Clear, Some("writer")),
    (Wire::Clear, Some("admin")),
    (Wire::Tls, None),
    (Wire::Tls, Some("unknown")),
    (Wire::Tls, Some("revoked")),
    (Wire::Tls, Some("reader")),
    (Wire::Tls, Some("writer")),
    (Wire::Tls, Some("other")),
    (Wire::Tls, Some("near")),
    (Wire::Tls, Some("auditor")),
    (Wire::Tls, Some("admin")),
    (Wire::Member, None),
    (Wire::Foreign, None),
    (Wire::Expired, None),
    (Wire::Misnamed, None),
    (Wire::Foreign, Some("admin")),
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcome {
    Served,
    NotHere,
    NoConnection,
    /// With the reason in the audit log.
    Refused(&'static str),
}

/// The rules of docs/security.md, written down a second time.
fn expected(mode: SecurityMode, port: Port, (wire, token): (Wire, Token), needs: Needs, is_kv: bool) -> Outcome {
    let is_here = match needs {
        Needs::Membership => port == Port::Peer,
        Needs::Admin => port == Port::Admin,
        Needs::Nothing | Needs::Identity if !is_kv => port != Port::Peer,
        _ => port == Port::Client,
    };
    let served = if is_here { Outcome::Served } else { Outcome::NotHere };
    let is_valid = !matches!(token, None | Some("unknown" | "revoked"));
    match (mode, port, wire) {
        (Disabled, Port::Admin, Wire::Clear) if needs == Needs::Admin && token != Some("admin") => Outcome::Refused(""),
        (Disabled, _, Wire::Clear) => served,
        (Disabled, ..) => Outcome::NoConnection,
        (Required, Port::Peer, Wire::Clear) => Outcome::Refused("clear_text"),
        (_, Port::Peer, Wire::Clear | Wire::Member) => served,
        (_, Port::Peer, _) => Outcome::NoConnection,
        _ if needs == Needs::Nothing => served,
        (Required, _, Wire::Clear) => Outcome::Refused("clear_text"),
        _ if token == Some("admin") && is_here && needs == Needs::Region => Outcome::Refused("no_right"),
        _ if token == Some("admin") => served,
        (_, Port::Client, Wire::Clear) if token.is_some() => Outcome::Refused("clear_text"),
        (Optional, Port::Client, _) if token.is_none() => served,
        _ if token.is_none() => Outcome::Refused("no_token"),
        _ if !is_valid => Outcome::Refused("unknown_token"),
        (_, Port::Admin, _) => Outcome::Refused("no_right"),
        _ if !is_here => served,
        _ => match (token.unwrap(), needs) {
            (_, Needs::Identity)
            | ("auditor", Needs::Read(_) | Needs::ReadAll)
            | ("reader" | "writer", Needs::Read("orders-1"))
            | ("writer", Needs::Write("orders-1"))
            | ("other", Needs::Read("default") | Needs::Write("default")) => served,
            _ => Outcome::Refused("no_right"),
        },
    }
}

struct Site {
    mode: SecurityMode,
    keyring: Keyring,
    cluster: Cluster,
    expired: Arc<CertifiedKey>,
    /// The calls and reasons whose audit line was seen.
    audited: BTreeSet<(String, &'static str)>,
}

fn identity(keys: &ClusterCredentials) -> Arc<CertifiedKey> {
    let files = keys.node_files();
    tls::identity(files.get(CERTIFICATE).unwrap(), files.get(KEY).unwrap()).unwrap()
}

impl Site {
    async fn new(mode: SecurityMode) -> Site {
        let users = vec![
            user("reader", &["orders-1"], &[]),
            user("writer", &[], &["orders-*"]),
            user("other", &[], &["default"]),
            user("near", &["orders-", "Orders-1"], &["orders-10*", "orders", "defaul"]),
            user("auditor", &["*"], &[]),
            user("revoked", &[], &["*"]),
        ];
        let spec = SecuritySpec { mode: if mode == Disabled { Optional } else { mode }, users, ..Default::default() };
        let mut keyring = Keyring::made_at(spec, now() - 400 * DAY);
        let expired = identity(&keyring.current);
        keyring.current = keyring.current.clone().renewed(now()).unwrap();
        let shape = if mode == Disabled { keyring.guard_admin_port(one_node()) } else { keyring.secure(one_node()) };
        let cluster = Cluster::start(shape).await;
        if mode != Disabled {
            keyring.spec.users.pop();
            keyring.settle(&cluster).await;
        }
        Site { mode, keyring, cluster, expired, audited: BTreeSet::new() }
    }

    /// A certificate of the cluster's own CA, for another name than that of nodes.
    fn misnamed(&self) -> Arc<CertifiedKey> {
        let ca = serde_json::from_str::<serde_json::Value>(&self.keyring.current.to_text()).unwrap()["ca"].take();
        let mut issuer = CertificateParams::default();
        issuer.distinguished_name = DistinguishedName::new();
        issuer.distinguished_name.push(DnType::CommonName, ca["name"].as_str().unwrap());
        let issuer = Issuer::new(issuer, KeyPair::from_pem(ca["key"].as_str().unwrap()).unwrap());
        let (params, key) = (CertificateParams::new(["localhost".to_owned()]).unwrap(), KeyPair::generate().unwrap());
        tls::identity(&params.signed_by(&key, &issuer).unwrap().pem(), &key.serialize_pem()).unwrap()
    }

    fn channel(&self, port: Port, wire: Wire) -> Channel {
        let node = &self.cluster.nodes[0];
        calls::channel([node.client, node.peer, node.admin][port as usize], self.tls(wire))
    }

    fn tls(&self, wire: Wire) -> Option<Tls> {
        let shown = match wire {
            Wire::Clear => return None,
            Wire::Tls => None,
            Wire::Member => Some(identity(&self.keyring.current)),
            Wire::Foreign => Some(identity(&Keyring::new(SecuritySpec::default()).current)),
            Wire::Expired => Some(Arc::clone(&self.expired)),
            Wire::Misnamed => Some(self.misnamed()),
        };
        Some(Tls::new(tls::roots(&self.keyring.current.ca_pem()).unwrap(), shown).unwrap())
    }

    fn token(&self, token: Token) -> Option<String> {
        token.map(|name| if name == "unknown" { secret() } else { self.keyring.token(name) })
    }

    async fn digests(&self) -> DigestsReply {
        self.cluster.nodes[0].operator().digests(DigestsRequest {}).await.unwrap().into_inner()
    }

    async fn refusals(&self) -> f64 {
        let counted = ["clear_text", "no_token", "unknown_token", "no_right"];
        let page = Page::fetch(&self.cluster, 0).await;
        counted.iter().filter(|_| self.mode != Disabled).map(|why| page.sum("driftkv_refusals_total", &[why])).sum()
    }

    async fn try_all(&mut self, port: Port, caller: (Wire, Token)) {
        let (channel, token) = (self.channel(port, caller.0), self.token(caller.1));
        // A session goes on with the token that it has, or with that of the administrator.
        let again = token.clone().unwrap_or_else(|| self.keyring.admin_token.clone());
        let rows = calls::rows(self.cluster.bootstrap_request().await, again);
        let is_kv = |row: &Row| row.path.starts_with("/driftkv.v1.Kv/");
        let outcomes = rows.iter().map(|row| (row, expected(self.mode, port, caller, row.needs, is_kv(row))));
        let (served, others): (Vec<_>, Vec<_>) = outcomes.partition(|(_, outcome)| *outcome == Outcome::Served);
        let (digests, counted) = (self.digests().await, self.refusals().await);
        for (row, outcome) in others.iter().chain(&served) {
            if served.first().is_some_and(|first| std::ptr::eq(first.0, *row)) {
                assert_eq!(self.digests().await, digests, "a refusal has changed data: {port:?} {caller:?}");
            }
            let cell = format!("{:?} {port:?} {caller:?} {} {} {:?}", self.mode, row.path, row.kind, row.needs);
            self.judge(&cell, row, *outcome, row.send(&channel, token.as_deref()).await.err());
        }
        assert!(
            !served.is_empty() || self.digests().await == digests,
            "a refusal has changed data: {port:?} {caller:?}"
        );
        let refused = others.iter().filter(|(_, outcome)| matches!(outcome, Outcome::Refused(why) if !why.is_empty()));
        assert_eq!(self.refusals().await - counted, refused.clone().count() as f64, "{port:?} {caller:?}");
        for (row, outcome) in refused {
            let Outcome::Refused(reason) = outcome else { continue };
            self.see_audited(row, reason, &channel, token.as_deref()).await;
        }
    }

    fn judge(&self, cell: &str, row: &Row, outcome: Outcome, error: Option<tonic::Status>) {
        let code = error.as_ref().map_or(Code::Ok, tonic::Status::code);
        match outcome {
            Outcome::Served => assert_eq!(code, row.served, "{cell}: {error:?}"),
            Outcome::NotHere => assert_eq!(code, Code::Unimplemented, "{cell}: {error:?}"),
            Outcome::NoConnection => {
                let is_of_transport = error.as_ref().is_some_and(|error| std::error::Error::source(error).is_some());
                assert!(is_of_transport, "{cell}: {error:?}");
            }
            Outcome::Refused("") => assert_eq!(code, Code::Unauthenticated, "{cell}: {error:?}"),
            Outcome::Refused(reason) => {
                let error = from_status(&error.unwrap_or_else(|| panic!("{cell} was served")), true);
                let wanted = match reason {
                    "no_right" => (Code::PermissionDenied, ErrorCode::PermissionDenied),
                    _ => (Code::Unauthenticated, ErrorCode::Unauthenticated),
                };
                assert_eq!((error.grpc, error.code), wanted, "{cell}: {error}");
                assert!(!error.maybe_applied && !error.is_retriable(), "{cell}: {error}");
            }
        }
    }

    /// Only ten refusals a second are logged. So each call is repeated until its line is there, once for each reason.
    async fn see_audited(&mut self, row: &Row, reason: &'static str, channel: &Channel, token: Option<&str>) {
        let call = row.path.rsplit('/').next().unwrap();
        if self.audited.insert((call.to_owned(), reason)) {
            let words = ["address=127.0.0.1:".to_owned(), format!("call={call:?}"), format!("outcome={reason:?}")];
            eventually(&format!("the audit log has {words:?}"), async || {
                let log = self.cluster.nodes[0].log();
                if log.lines().any(|line| words.iter().all(|word| line.contains(word))) {
                    return Some(());
                }
                row.send(channel, token).await.unwrap_err();
                None
            })
            .await;
        }
    }

    /// `None`: the handshake has failed.
    async fn connect_http(&self, wire: Wire, version: Version) -> Option<Http> {
        let address = self.cluster.nodes[0].client;
        let Some(tls) = self.tls(wire) else { return Some(Http::open(address, version).await) };
        Some(Http::over(tls.connect(&address.to_string()).await.ok()?, version).await)
    }

    /// Every route of the HTTP API. The refused ones come first, and must change nothing.
    async fn try_routes(&self, caller: (Wire, Token), version: Version) {
        let bearer = self.token(caller.1).map(|token| format!("Bearer {token}"));
        let headers: Vec<_> = bearer.iter().map(|bearer| ("authorization", bearer.as_str())).collect();
        let (digests, counted) = (self.digests().await, self.refusals().await);
        let Some(mut http) = self.connect_http(caller.0, version).await else {
            return assert_eq!(expected(self.mode, Port::Client, caller, Needs::Identity, true), Outcome::NoConnection);
        };
        let (mut served, mut refused) = (Vec::new(), 0.0);
        for route in routes() {
            let cell = format!("{:?} {version:?} {caller:?} {}", self.mode, route.line);
            let (status, code) = match expected(self.mode, Port::Client, caller, route.needs, true) {
                Outcome::Served => {
                    served.push((route, cell));
                    continue;
                }
                Outcome::Refused("no_right") => (403, "PERMISSION_DENIED"),
                Outcome::Refused(_) => (401, "UNAUTHENTICATED"),
                outcome => panic!("{cell}: it has a connection, but {outcome:?} is expected"),
            };
            let answer = http.send(&route.line, &headers, route.body).await;
            // A refusal that leaves a body unread may end a connection of HTTP/1.
            if version == Version::HTTP_11 && !route.body.is_empty() {
                http = self.connect_http(caller.0, version).await.unwrap();
            }
            assert_eq!((answer.status, answer.header("retry-after")), (status, None), "{cell}");
            assert_eq!(answer.header("www-authenticate").is_some(), status == 401, "{cell}");
            if !route.line.starts_with("HEAD") {
                answer.problem(status, code);
            }
            refused += 1.0;
        }
        assert_eq!(self.digests().await, digests, "a refusal has changed data: {version:?} {caller:?}");
        assert_eq!(self.refusals().await - counted, refused, "{version:?} {caller:?}");
        for (route, cell) in served {
            assert_eq!(http.send(&route.line, &headers, route.body).await.status, route.served, "{cell}");
        }
    }

    /// No other port has the HTTP API, and none logs the key of a request that was meant for it.
    async fn try_routes_elsewhere(&self) {
        for address in [self.cluster.nodes[0].peer, self.cluster.nodes[0].admin] {
            let mut http = Http::open(address, Version::HTTP_2).await;
            let answer = http.send("GET /v1/buckets/default/keys/secret-key", &[], "").await;
            assert!(answer.body.is_empty() && matches!(answer.header("grpc-status"), Some("12" | "16")), "{answer:?}");
        }
    }

    /// The HTTP port answers anyone, so it must show nothing about users or data.
    async fn try_http(&self) {
        let address = self.cluster.nodes[0].metrics;
        let routes = page::get(address, "/").await.unwrap().1;
        assert!(routes.ends_with("there are /metrics, /livez and /readyz\n"), "a new route needs a row: {routes}");
        for route in ["/metrics", "/livez", "/readyz"] {
            let (code, body) = page::get(address, route).await.unwrap();
            assert!(code == 200 && !["auditor", "orders", "secret-"].iter().any(|word| body.contains(word)), "{body}");
        }
    }

    fn read_audit_log(&self) {
        let log = self.cluster.nodes[0].log();
        let has = |words: &[&str]| log.lines().any(|line| words.iter().all(|word| line.contains(word)));
        assert!(has(&["user=\"reader\" token=1", "outcome=\"authenticated\""]), "a user's first call");
        assert!(has(&["user=\"auditor\"", "call=\"List\" bucket=\"*\" outcome=\"allowed\""]), "a listing of all");
        assert!(has(&["user=\"reader\" token=1", "bucket=\"orders-1\" outcome=\"no_right\""]), "a missing right");
        assert!(!log.contains(char::REPLACEMENT_CHARACTER), "the mark of maps is no part of a bucket's name");
        assert!(has(&["outcome=\"handshake\"", "certificate"]), "a bad certificate");
        assert!(has(&["folder=", "outcome=\"adopted\""]), "a new folder");
        for call in [
            "Bootstrap",
            "EditLayout",
            "Lead",
            "Meet",
            "StartAnew",
            "Drain",
            "Hold",
            "Restore",
            "Peek",
            "Inspect",
            "Buckets",
            "Damage",
            "GiveUp",
            "SyncRegion",
            "ApplyFaults",
        ] {
            assert!(has(&["user=\"(admin)\"", &format!("call={call:?} outcome=\"allowed\"")]), "{call}");
        }
        let tokens = ["reader", "writer", "revoked", "admin"].map(|name| self.keyring.token(name));
        for secret in
            tokens.iter().map(String::as_str).chain(["secret-key", "secret-name", "secret-value", "PRIVATE KEY"])
        {
            assert!(!log.contains(secret), "the log has {secret}");
        }
    }
}

async fn matrix(mode: SecurityMode) {
    let mut site = Site::new(mode).await;
    site.try_routes_elsewhere().await;
    for port in [Port::Client, Port::Peer, Port::Admin] {
        for caller in CALLERS {
            site.try_all(port, caller).await;
        }
    }
    for version in VERSIONS {
        for caller in CALLERS {
            site.try_routes(caller, version).await;
        }
    }
    site.try_http().await;
    if mode != Disabled {
        site.read_audit_log();
    }
}

#[test]
fn every_call_has_a_row() {
    let rows = calls::rows(BootstrapRequest::default(), String::new());
    let kind = |row: &Row| if row.path == SESSION { row.kind } else { "" }.to_owned();
    assert_eq!(rows.iter().map(|row| (row.path.clone(), kind(row))).collect::<BTreeSet<_>>(), calls::offered());
}

#[tokio::test]
async fn an_open_node_serves_everyone_in_clear_text() {
    matrix(Disabled).await;
}

#[tokio::test]
async fn optional_holds_only_callers_with_a_token_to_their_rights() {
    matrix(Optional).await;
}

#[tokio::test]
async fn required_answers_only_health_without_an_identity() {
    matrix(Required).await;
}

//! The API server that the kubeconfig names. Turns its failures into messages that say what to do.
//! Invariants: the client does not retry on its own, because its default takes minutes. Every call
//! ends within `CALL_MAX`, or the time that --request-timeout sets.

use std::sync::OnceLock;
use std::time::Duration;

use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::style::one_line;
use kube::Client;
use kube::client::UpgradeConnectionError;
use tokio::time::timeout;

use super::args::Which;
use super::error::{self, with_causes};
use super::kubeconfig;
use super::login::Login;

/// How long one call may take, unless a flag says otherwise.
pub const CALL_MAX: Duration = Duration::from_secs(10);

/// Part of the message when the API server forbids a call.
pub const NOT_ALLOWED: &str = "not allowed";
/// What to do about a forbidden call.
pub const RIGHTS: &str = "Ask for the missing permissions. docs/kubectl.md lists what each command needs.\n\
    `kubectl auth can-i --list` shows what you have.";

/// What --request-timeout says.
static REQUEST_TIMEOUT: OnceLock<Duration> = OnceLock::new();

/// A namespace on one Kubernetes.
#[derive(Clone)]
pub struct Site {
    /// The client of the API server.
    pub client: Client,
    /// The namespace of the cluster.
    pub namespace: String,
}

impl Site {
    /// Reads the kubeconfig, and logs in if its user does that with a plugin. The API server is not
    /// asked yet.
    pub async fn open(which: &Which) -> Result<Site, Failure> {
        if let Some(time) = which.access.request_timeout {
            let _ = REQUEST_TIMEOUT.set(time);
        }
        let mut config = kubeconfig::read(which)?;
        config.default_retry = false;
        config.connect_timeout = Some(call_max());
        let namespace = which.namespace.clone().unwrap_or_else(|| config.default_namespace.clone());
        check_name("the namespace", &namespace)?;
        let user = &mut config.auth_info;
        let has_certificate = user.client_certificate.is_some() || user.client_certificate_data.is_some();
        let is_known = has_certificate || user.token.is_some() || user.token_file.is_some() || user.username.is_some();
        let login = match user.exec.take() {
            Some(exec) if !is_known => Some(Login::with(exec).await.map_err(|error| unusable(&error))?),
            _ => None,
        };
        if let Some(login) = &login {
            login.certify(user).await.map_err(|error| unusable(&error))?;
        }
        let client = Client::try_from(config).map_err(|error| unusable(&error))?;
        let client = match login {
            Some(login) => login.client(client),
            None => client,
        };
        Ok(Site { client, namespace })
    }
}

fn unusable(error: &dyn std::error::Error) -> Failure {
    error::unusable(with_causes(error))
}

/// Checks a name before it becomes part of an address. `what` says whose name it is.
pub fn check_name(what: &str, name: &str) -> Result<(), Failure> {
    let is_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.';
    if !name.is_empty() && name.chars().all(is_name) && !name.starts_with('.') {
        return Ok(());
    }
    let name = one_line(name);
    Err(Failure::usage(format!("{what} cannot be `{name}`: names have lower case letters, digits, `-` and `.`")))
}

/// How long one call may take.
pub fn call_max() -> Duration {
    REQUEST_TIMEOUT.get().copied().unwrap_or(CALL_MAX)
}

/// Makes one call to the API server. `what` says what it is for, such as `read the pods of shop`.
pub async fn call<T>(what: &str, request: impl Future<Output = kube::Result<T>>) -> Result<T, Failure> {
    match timeout(call_max(), request).await {
        Ok(answer) => answer.map_err(|error| failure(what, &error)),
        Err(_) => Err(silent(what)),
    }
}

/// Like [`call`], but returns `None` for what does not exist.
pub async fn call_opt<T>(what: &str, request: impl Future<Output = kube::Result<T>>) -> Result<Option<T>, Failure> {
    match call(what, request).await {
        Err(failure) if failure.exit == Exit::NotFound => Ok(None),
        answer => answer.map(Some),
    }
}

fn silent(what: &str) -> Failure {
    Failure::unavailable(format!("{what}: no answer in {} s", call_max().as_secs_f64()))
        .hint("Does `kubectl version` reach the API server?")
}

/// Describes a failed call.
pub fn failure(what: &str, error: &kube::Error) -> Failure {
    let (code, said) = match error {
        kube::Error::Api(status) => (status.code, one_line(&status.message)),
        kube::Error::UpgradeConnection(UpgradeConnectionError::ProtocolSwitch(code)) => {
            (code.as_u16(), format!("the API server answers {code}"))
        }
        kube::Error::Auth(error) => {
            return Failure::failed(format!("{what}: no credentials: {}", with_causes(error)))
                .hint("The user of the kubeconfig's context has no valid credentials. Log in as for kubectl.");
        }
        // Something that does not answer like an API server, or a failure below it.
        error => {
            return Failure::unavailable(format!("{what}: {}", with_causes(error)))
                .hint("Does `kubectl version` reach the API server?");
        }
    };
    match code {
        401 => Failure::failed(format!("{what}: the API server does not recognise you: {said}"))
            .hint("Log in as for kubectl. `kubectl auth whoami` shows who you are."),
        403 => Failure::failed(format!("{what}: {NOT_ALLOWED}: {said}")).hint(RIGHTS),
        404 => Failure::new(Exit::NotFound, format!("{what}: {said}")),
        409 => {
            Failure::conflict(format!("{what}: {said}")).hint("Somebody else changed it at the same time. Try again.")
        }
        408 | 429 | 500..=599 => Failure::unavailable(format!("{what}: {said}")).hint("Try again."),
        _ => Failure::failed(format!("{what}: the API server refuses it: {said}")),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use kube::core::Status;

    use super::{Site, Which, call, check_name, failure};
    use driftkv_commands::error::Exit;

    fn answer(code: u16) -> kube::Error {
        kube::Error::Api(Status::failure("words", "Reason").with_code(code).boxed())
    }

    #[test]
    fn each_refusal_of_the_api_server_has_its_exit_code_and_says_what_was_asked() {
        for (code, exit) in [
            (401, Exit::Failed),
            (403, Exit::Failed),
            (404, Exit::NotFound),
            (409, Exit::Conflict),
            (422, Exit::Failed),
            (503, Exit::Unavailable),
        ] {
            let failure = failure("read the pods", &answer(code));
            assert_eq!(failure.exit, exit, "{code}");
            assert!(failure.message.starts_with("read the pods: ") && failure.message.ends_with("words"), "{failure}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_that_is_not_answered_ends() {
        let failure = call::<()>("x", std::future::pending()).await.unwrap_err();
        assert_eq!((failure.exit, failure.message.as_str()), (Exit::Unavailable, "x: no answer in 10 s"));
    }

    #[test]
    fn a_name_cannot_lead_to_another_address() {
        for good in ["demo", "2026", "a-b.c"] {
            assert_eq!(check_name("it", good), Ok(()));
        }
        for bad in ["", "a/b", "..", "a b", "a?x", "Demo", "a%2fb"] {
            assert_eq!(check_name("it", bad).unwrap_err().exit, Exit::Usage, "{bad}");
        }
    }

    /// The library refuses a proxy of a kind that it was built without, and names the feature.
    #[tokio::test]
    async fn every_kind_of_proxy_was_built_in() {
        for proxy in ["http://proxy:1", "https://proxy:1", "socks5://proxy:1"] {
            let file = tempfile::NamedTempFile::new().unwrap();
            let cluster = format!("{{server: 'https://api.example', proxy-url: '{proxy}'}}");
            let text = format!(
                "current-context: c\ncontexts: [{{name: c, context: {{cluster: c}}}}]\n\
                 clusters: [{{name: c, cluster: {cluster}}}]\n"
            );
            std::fs::write(&file, text).unwrap();
            let site = Site::open(&Which { kubeconfig: Some(file.path().to_owned()), ..Which::default() }).await;
            let message = site.err().map(|failure| failure.message).unwrap_or_default();
            assert!(!message.contains("feature") && !message.contains("YAML"), "{proxy}: {message}");
        }
    }

    #[tokio::test]
    async fn a_kubeconfig_that_is_not_there_and_a_context_that_is_not_in_it_are_named() {
        let missing = Which { kubeconfig: Some("/nowhere/config".into()), ..Which::default() };
        let failure = Site::open(&missing).await.err().unwrap();
        assert!(failure.message.contains("/nowhere/config"), "{failure}");
        assert!(failure.exit == Exit::Usage && failure.hint.contains("--context"), "{failure:?}");
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "apiVersion: v1\nkind: Config\nclusters: []\nusers: []\ncontexts: []\n").unwrap();
        let context = Some("shop".to_owned());
        let unknown = Which { kubeconfig: Some(file.path().to_owned()), context, ..Which::default() };
        let failure = Site::open(&unknown).await.err().unwrap();
        assert!(failure.message.contains("shop"), "{failure}");
    }
}

//! Logs in with the plugin that a kubeconfig names under `exec`.
//! Invariants:
//! - The plugin runs once in this process, and again only after its token has expired.
//! - It gets stdin only if that is a terminal. So it cannot take a value that is piped into `put`.
//! - What it prints on stdout never appears in a message, because it is a secret.

use std::io::{ErrorKind, IsTerminal as _};
use std::pin::Pin;
use std::process::Stdio;
use std::sync::{Arc, PoisonError};
use std::task::{Context, Poll};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use driftkv_commands::style::one_line;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::client::{AuthError, Body};
use kube::config::{AuthInfo, ExecConfig, ExecInteractiveMode};
use kube::{Client, Error};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::sync::Mutex;
use tonic::codegen::http::header::AUTHORIZATION;
use tonic::codegen::http::{HeaderValue, Request, Response};
use tonic::codegen::{Service, StdError};

/// How long before its end a token is replaced.
const SPARE_S: i64 = 10;

/// The logins of this process, by what they ran.
static LOGINS: std::sync::Mutex<Vec<(Value, Arc<Login>)>> = std::sync::Mutex::new(Vec::new());

/// Somebody who is logged in.
pub struct Login {
    exec: ExecConfig,
    pass: Mutex<Pass>,
}

/// What a plugin prints.
#[derive(Deserialize)]
struct Answer {
    status: Option<Pass>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Pass {
    token: Option<String>,
    expiration_timestamp: Option<Time>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
}

impl Login {
    /// Runs the plugin of `exec`, unless this process has already done so.
    pub async fn with(exec: ExecConfig) -> Result<Arc<Login>, AuthError> {
        let key = json!([exec, exec.cluster]);
        let logins = || LOGINS.lock().unwrap_or_else(PoisonError::into_inner);
        let known = logins().iter().find(|(known, _)| *known == key).map(|(_, login)| Arc::clone(login));
        if let Some(known) = known {
            return Ok(known);
        }
        let pass = Mutex::new(run(&exec).await?);
        let login = Arc::new(Login { exec, pass });
        logins().push((key, Arc::clone(&login)));
        Ok(login)
    }

    /// Gives `user` the certificate, if the plugin returned one.
    pub async fn certify(&self, user: &mut AuthInfo) -> Result<(), AuthError> {
        let pass = self.pass.lock().await;
        if let (Some(certificate), Some(key)) = (&pass.client_certificate_data, &pass.client_key_data) {
            let given = json!({"client-certificate-data": STANDARD.encode(certificate), "client-key-data": STANDARD.encode(key)});
            let given: AuthInfo = serde_json::from_value(given).map_err(AuthError::AuthExecSerialize)?;
            user.client_certificate_data = given.client_certificate_data;
            user.client_key_data = given.client_key_data;
        }
        Ok(())
    }

    /// A client that shows the token with each request.
    pub fn client(self: Arc<Self>, client: Client) -> Client {
        let namespace = client.default_namespace().to_owned();
        Client::new(Signed { client, login: self }, namespace)
    }

    /// The header with a token that is still valid. `None` if there is only a certificate.
    async fn header(self: Arc<Self>) -> Result<Option<HeaderValue>, AuthError> {
        let mut pass = self.pass.lock().await;
        let end = pass.expiration_timestamp.as_ref().map_or(i64::MAX, |end| end.0.as_second());
        if pass.token.is_some() && end <= Timestamp::now().as_second() + SPARE_S {
            *pass = run(&self.exec).await?;
        }
        let header = |token: &String| HeaderValue::try_from(format!("Bearer {token}"));
        let mut header = pass.token.as_ref().map(header).transpose().map_err(AuthError::InvalidBearerToken)?;
        header.iter_mut().for_each(|header| header.set_sensitive(true));
        Ok(header)
    }
}

struct Signed {
    client: Client,
    login: Arc<Login>,
}

impl Service<Request<Body>> for Signed {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, StdError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        // `Client::send` waits until the client is ready.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let (client, login) = (self.client.clone(), Arc::clone(&self.login));
        Box::pin(async move {
            // In a task of its own, a new login goes on when this request is given up. It may wait
            // for a person.
            if let Some(header) = tokio::spawn(login.header()).await?.map_err(Error::Auth)? {
                request.headers_mut().insert(AUTHORIZATION, header);
            }
            client.send(request).await.map_err(Into::into)
        })
    }
}

async fn run(exec: &ExecConfig) -> Result<Pass, AuthError> {
    let program = exec.command.as_deref().filter(|program| !program.is_empty()).ok_or(AuthError::MissingCommand)?;
    let wrong = |why: String| AuthError::AuthExec(format!("{program} {why}"));
    let is_interactive = match (&exec.interactive_mode, std::io::stdin().is_terminal()) {
        (Some(ExecInteractiveMode::Never), _) => false,
        (Some(ExecInteractiveMode::Always), false) => return Err(wrong("needs a terminal on stdin".to_owned())),
        (_, is_terminal) => is_terminal,
    };
    let mut command = Command::new(program);
    command.args(exec.args.iter().flatten());
    command.envs(exec.env.iter().flatten().filter_map(|pair| Some((pair.get("name")?, pair.get("value")?))));
    command.env("KUBERNETES_EXEC_INFO", request(exec, is_interactive).to_string());
    command.stdin(if is_interactive { Stdio::inherit() } else { Stdio::null() });
    let child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().map_err(|error| {
        let hint = exec.install_hint.as_ref().filter(|_| error.kind() == ErrorKind::NotFound);
        // Hints of several lines are usual, and this is one sentence.
        let words = |hint: &String| hint.split_whitespace().collect::<Vec<_>>().join(" ");
        let hint = hint.map_or_else(String::new, |hint| format!(": {}", one_line(&words(hint))));
        wrong(format!("cannot be started: {error}{hint}"))
    })?;
    let output = child.wait_with_output().await.map_err(|error| wrong(error.to_string()))?;
    if !output.status.success() {
        return Err(wrong(format!("ended with {}", output.status)));
    }
    let answer = serde_saphyr::from_str::<Answer>(&String::from_utf8_lossy(&output.stdout)).ok();
    let pass = answer.and_then(|answer| answer.status);
    let pass = pass.filter(|pass| pass.token.is_some() || pass.client_certificate_data.is_some());
    pass.ok_or_else(|| wrong("printed no credentials".to_owned()))
}

/// What the plugin is told.
fn request(exec: &ExecConfig, is_interactive: bool) -> Value {
    let spec = match &exec.cluster {
        Some(cluster) => json!({"interactive": is_interactive, "cluster": cluster}),
        None => json!({"interactive": is_interactive}),
    };
    json!({"apiVersion": exec.api_version, "kind": "ExecCredential", "spec": spec})
}

#[cfg(test)]
mod tests;

//! A plugin that counts how often it runs.
#![allow(clippy::unwrap_used)]

use std::collections::HashMap;
use std::path::Path;

use tempfile::TempDir;

use super::{AuthError, AuthInfo, ExecConfig, Login};

/// A plugin that notes each run in `runs`, and then prints `status`.
fn plugin(home: &Path, status: &str) -> ExecConfig {
    let answer = format!("{{\"kind\": \"ExecCredential\", \"status\": {status}}}");
    let script =
        format!("echo \"$WHO $KUBERNETES_EXEC_INFO\" >> {}; printf '%s' '{answer}'", home.join("runs").display());
    let who = HashMap::from([("name".to_owned(), "WHO".to_owned()), ("value".to_owned(), "me".to_owned())]);
    ExecConfig {
        command: Some("sh".to_owned()),
        args: Some(vec!["-c".to_owned(), script]),
        env: Some(vec![who]),
        api_version: Some("client.authentication.k8s.io/v1".to_owned()),
        ..ExecConfig::default()
    }
}

fn runs(home: &Path) -> Vec<String> {
    std::fs::read_to_string(home.join("runs")).unwrap_or_default().lines().map(str::to_owned).collect()
}

async fn shown(login: &std::sync::Arc<Login>) -> Option<String> {
    let header = std::sync::Arc::clone(login).header().await.unwrap();
    header.map(|header| header.to_str().unwrap().to_owned())
}

#[tokio::test]
async fn a_plugin_runs_once_however_often_its_token_is_needed() {
    let home = TempDir::new().unwrap();
    let exec = plugin(home.path(), r#"{"token": "one", "expirationTimestamp": "2999-01-01T00:00:00Z"}"#);
    let login = Login::with(exec.clone()).await.unwrap();
    assert_eq!(shown(&login).await.as_deref(), Some("Bearer one"));
    assert_eq!(shown(&Login::with(exec).await.unwrap()).await.as_deref(), Some("Bearer one"));
    let runs = runs(home.path());
    assert_eq!(runs.len(), 1, "{runs:?}");
    assert!(runs.iter().all(|run| run.starts_with("me {") && run.contains("ExecCredential")), "{runs:?}");
}

#[tokio::test]
async fn a_token_that_has_expired_is_replaced() {
    let home = TempDir::new().unwrap();
    let exec = plugin(home.path(), r#"{"token": "old", "expirationTimestamp": "2020-01-01T00:00:00Z"}"#);
    let login = Login::with(exec).await.unwrap();
    shown(&login).await;
    assert_eq!(runs(home.path()).len(), 2);
}

#[tokio::test]
async fn a_certificate_goes_into_the_connection_and_needs_no_header() {
    let home = TempDir::new().unwrap();
    let exec = plugin(home.path(), r#"{"clientCertificateData": "c", "clientKeyData": "k"}"#);
    let (login, mut user) = (Login::with(exec).await.unwrap(), AuthInfo::default());
    login.certify(&mut user).await.unwrap();
    assert_eq!(user.client_certificate_data.as_deref(), Some("Yw=="));
    assert!(user.client_key_data.is_some());
    assert_eq!((shown(&login).await, runs(home.path()).len()), (None, 1));
}

#[tokio::test]
async fn a_plugin_that_fails_says_how_and_never_what_it_printed() {
    let home = TempDir::new().unwrap();
    let message = async |exec: ExecConfig| match Login::with(exec).await {
        Err(AuthError::AuthExec(why)) => why,
        _ => String::new(),
    };
    let hint = Some("install\n  it\n".to_owned());
    let missing =
        ExecConfig { command: Some("/nowhere/login".to_owned()), install_hint: hint, ..ExecConfig::default() };
    assert!(message(missing).await.ends_with(": install it"));
    assert!(message(plugin(home.path(), r#""secret""#)).await.contains("no credentials"));
    let fails = ExecConfig { command: Some("false".to_owned()), ..ExecConfig::default() };
    assert!(message(fails).await.contains("ended with"));
}

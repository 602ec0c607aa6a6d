//! What the kubeconfig and the flags choose together.
#![allow(clippy::unwrap_used)]

use kube::config::Kubeconfig;

use super::{Access, AuthInfo, Config, Failure, Which, choose, read, sign};

const FILE: &str = "
apiVersion: v1
kind: Config
current-context: home
contexts:
- {name: home, context: {cluster: here, user: me, namespace: ''}}
- {name: work, context: {cluster: there, user: login, namespace: shop}}
- {name: lost, context: {cluster: nowhere, user: me}}
clusters:
- {name: here, cluster: {server: 'https://127.0.0.1:6443', certificate-authority-data: '', proxy-url: '', tls-server-name: ''}}
- {name: there, cluster: {server: 'https://api.example', tls-server-name: inside.example, proxy-url: 'socks5://bastion:1080'}}
users:
- {name: me, user: {client-certificate: '', token: '', username: '', password: ''}}
- {name: login, user: {exec: {apiVersion: client.authentication.k8s.io/v1, command: ask, provideClusterInfo: true}}}
- {name: company, user: {auth-provider: {name: oidc, config: {id-token: a.b.c}}}}
";

fn chosen(which: &Which) -> Result<Config, Failure> {
    let mut config = choose(&Kubeconfig::from_yaml(FILE).unwrap(), which)?;
    sign(&mut config.auth_info, &which.access)?;
    Ok(config)
}

fn with(access: Access) -> Which {
    Which { access, ..Which::default() }
}

fn text(word: &str) -> Option<String> {
    Some(word.to_owned())
}

#[test]
fn empty_fields_mean_what_missing_ones_mean() {
    let home = chosen(&Which::default()).unwrap();
    assert_eq!(
        (home.cluster_url.to_string().as_str(), home.default_namespace.as_str()),
        ("https://127.0.0.1:6443/", "default")
    );
    assert!(home.root_cert.is_none() && home.proxy_url.is_none() && home.tls_server_name.is_none());
    assert!(home.auth_info.token.is_none() && home.auth_info.username.is_none());
}

#[test]
fn a_context_brings_its_cluster_user_and_namespace() {
    let work = chosen(&Which { context: text("work"), ..Which::default() }).unwrap();
    assert_eq!((work.default_namespace.as_str(), work.tls_server_name.as_deref()), ("shop", Some("inside.example")));
    assert_eq!(work.proxy_url.unwrap().host(), Some("bastion"));
    let cluster = work.auth_info.exec.unwrap().cluster.unwrap();
    assert_eq!(cluster.server.as_deref(), Some("https://api.example"));
}

#[test]
fn names_that_are_not_there_are_named() {
    let message = |which: &Which| chosen(which).err().unwrap().message;
    assert!(message(&Which { context: text("shop"), ..Which::default() }).contains("no context shop"));
    assert!(message(&Which { context: text("lost"), ..Which::default() }).contains("no cluster nowhere"));
    assert!(message(&with(Access { user: text("her"), ..Access::default() })).contains("no user her"));
}

#[test]
fn flags_come_before_the_file() {
    let server = with(Access { server: text("localhost:8001"), ..Access::default() });
    let server = chosen(&Which { context: text("work"), ..server }).unwrap();
    assert_eq!((server.cluster_url.to_string().as_str(), server.tls_server_name), ("http://localhost:8001/", None));

    let token = chosen(&with(Access { user: text("login"), token: text("t"), ..Access::default() })).unwrap().auth_info;
    assert!(token.token.is_some() && token.exec.is_none(), "nobody need log in");

    let groups = vec!["admins".to_owned()];
    let other = with(Access { impersonate: text("her"), impersonate_groups: groups.clone(), ..Access::default() });
    let other = chosen(&other).unwrap().auth_info;
    assert_eq!((other.impersonate.as_deref(), other.impersonate_groups), (Some("her"), Some(groups.clone())));
    let nobody = chosen(&with(Access { impersonate_groups: groups, ..Access::default() })).err().unwrap();
    assert!(nobody.message.contains("--as"), "{nobody}");
}

#[test]
fn a_login_without_a_secret_can_be_renewed() {
    let user = chosen(&with(Access { user: text("company"), ..Access::default() })).unwrap().auth_info;
    assert_eq!(user.auth_provider.unwrap().config.get("client-secret").map(String::as_str), Some(""));
}

#[test]
fn a_certificate_may_be_written_in_several_lines() {
    use base64::Engine as _;

    let certificate = pem::encode(&pem::Pem::new("CERTIFICATE", vec![7_u8; 100]));
    let encoded = base64::engine::general_purpose::STANDARD.encode(certificate);
    let (first, second) = encoded.split_at(64);
    let text = FILE.replace("authority-data: ''", &format!("authority-data: \"{first}\\n{second}\\n\""));
    let config = choose(&Kubeconfig::from_yaml(&text).unwrap(), &Which::default()).unwrap();
    assert_eq!(config.root_cert, Some(vec![vec![7; 100]]));
}

#[test]
fn a_mistake_in_a_file_is_reported_without_the_lines_around_it() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for user in ["    token: secret\n   client: x", "    token: [secret]"] {
        std::fs::write(&file, format!("users:\n- name: me\n  user:\n{user}\n")).unwrap();
        let which = Which { kubeconfig: Some(file.path().to_owned()), ..Which::default() };
        let message = read(&which).err().unwrap().message;
        let name = file.path().display().to_string();
        assert!(message.contains(&name) && message.contains("line ") && !message.contains("secret"), "{message}");
    }
}

#[test]
fn another_user_keeps_the_groups_of_the_file_as_for_kubectl() {
    let mut user = AuthInfo { impersonate_groups: Some(vec!["admins".to_owned()]), ..AuthInfo::default() };
    sign(&mut user, &Access { impersonate: text("her"), ..Access::default() }).unwrap();
    assert_eq!((user.impersonate, user.impersonate_groups), (text("her"), Some(vec!["admins".to_owned()])));
}

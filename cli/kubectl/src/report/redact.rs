//! Removes secrets from a report: first by the names of fields, then by the secrets that are known.
//! The tokens and private keys of a secured cluster are recognised by their form. So a report needs no right to their
//! Secrets, and the key of the CA never reaches this machine.
//! Invariant: the structure stays, so that a reader sees that something was removed. Pure.

use serde_json::{Map, Value};

/// Replaces what was removed.
pub const LEFT_OUT: &str = "[left out]";
/// Words in the name of a field or variable that mark its value as secret.
const SECRET_WORDS: [&str; 13] = [
    "token",
    "password",
    "passwd",
    "passphrase",
    "secret",
    "credential",
    "apikey",
    "accesskey",
    "privatekey",
    "authorization",
    "bearer",
    "cookie",
    "otlpheaders",
];
/// Ends of names that only say where a secret is.
const PLACES: [&str; 6] = ["file", "path", "dir", "name", "ref", "externalsecret"];
/// Shorter secrets would match everywhere.
const NEEDLE_BYTES_MIN: usize = 8;
/// The hexadecimal digits of a token or a page key that the operator has made.
const TOKEN_DIGITS: usize = 64;
/// What stands before the digests of images and the ids of containers, which have as many digits.
const BEFORE_DIGESTS: [&str; 4] = ["sha256:", "containerd://", "cri-o://", "docker://"];
/// Annotations that only repeat the object, or that others derived from it.
const NOISE: [&str; 2] = ["kubectl.kubernetes.io/last-applied-configuration", "deployment.kubernetes.io/revision"];

/// Removes secrets and noise from a Kubernetes object.
pub fn object(value: &mut Value) {
    if let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("managedFields");
        if let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) {
            annotations.retain(|name, _| !NOISE.contains(&name.as_str()));
        }
    }
    walk(value);
}

fn walk(value: &mut Value) {
    match value {
        Value::Array(items) => {
            arguments(items);
            items.iter_mut().for_each(walk);
        }
        Value::Object(fields) => {
            variable(fields);
            for (name, value) in fields {
                match value {
                    Value::String(text) if is_secret(name) => LEFT_OUT.clone_into(text),
                    Value::String(text) => flag(text),
                    value => walk(value),
                }
            }
        }
        Value::String(text) => flag(text),
        _ => {}
    }
}

/// Handles a variable of a container's environment: `{name: X_TOKEN, value: ...}`.
fn variable(fields: &mut Map<String, Value>) {
    if fields.get("name").and_then(Value::as_str).is_some_and(is_secret)
        && let Some(Value::String(value)) = fields.get_mut("value")
    {
        LEFT_OUT.clone_into(value);
    }
}

/// Handles a flag whose value is the next word: `--x-token`, `...`.
fn arguments(items: &mut [Value]) {
    let mut is_next = false;
    for item in items {
        let Value::String(text) = item else { continue };
        if std::mem::take(&mut is_next) {
            LEFT_OUT.clone_into(text);
        } else {
            is_next = text.starts_with('-') && !text.contains('=') && is_secret(text);
        }
    }
}

/// Handles a flag with its value: `--x-token=...`.
fn flag(text: &mut String) {
    let secret = text.strip_prefix('-').and_then(|rest| rest.split_once('=')).map(|(name, _)| name.to_owned());
    if let Some(name) = secret.filter(|name| is_secret(name)) {
        *text = format!("-{name}={LEFT_OUT}");
    }
}

fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let plain: String = name.chars().filter(char::is_ascii_alphanumeric).collect();
    SECRET_WORDS.iter().any(|word| plain.contains(word)) && !PLACES.iter().any(|end| plain.ends_with(end))
}

/// Removes what stands before the `@` of an address: `https://NAME:PASSWORD@HOST`.
fn without_logins(text: &str) -> String {
    let mut parts = text.split("://");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |out, part| {
        let end = part.find(|c: char| c.is_whitespace() || "/?#\"'<>".contains(c)).unwrap_or(part.len());
        match part.get(..end).and_then(|authority| authority.rfind('@')) {
            Some(at) => format!("{out}://{LEFT_OUT}{}", part.get(at..).unwrap_or_default()),
            None => format!("{out}://{part}"),
        }
    })
}

/// Removes every word that has the form of a token.
fn without_tokens(text: &str) -> String {
    let (mut out, mut rest) = (String::new(), text);
    while let Some(start) = rest.find(|c: char| c.is_ascii_hexdigit()) {
        let (before, from) = rest.split_at(start);
        let (digits, after) = from.split_at(from.find(|c: char| !c.is_ascii_hexdigit()).unwrap_or(from.len()));
        out += before;
        let is_token = digits.len() >= TOKEN_DIGITS && !BEFORE_DIGESTS.iter().any(|word| out.ends_with(word));
        out += if is_token { LEFT_OUT } else { digits };
        rest = after;
    }
    out + rest
}

/// Removes private keys in the format PEM, however their lines are quoted. Of one that has no end, everything up
/// to the next PEM text is removed.
fn without_private_keys(text: &str) -> String {
    const BEGIN: &str = "-----BEGIN";
    let mut parts = text.split(BEGIN);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |out, part| match part.split_once("-----") {
        // YAML may have folded the line between the two words.
        Some((label, rest)) if label.contains("PRIVATE") => {
            let after = rest.split_once("-----END").and_then(|(_, end)| end.split_once("-----"));
            out + LEFT_OUT + after.map_or("", |(_, after)| after)
        }
        _ => out + BEGIN + part,
    })
}

/// Removes known secrets from a text, tokens, private keys, logins in addresses, and what follows the word `Bearer`.
pub fn text(text: &str, needles: &[String]) -> String {
    let known = needles.iter().filter(|needle| needle.len() >= NEEDLE_BYTES_MIN);
    let text = known.fold(text.to_owned(), |text, needle| text.replace(needle.as_str(), LEFT_OUT));
    let text = without_logins(&without_tokens(&without_private_keys(&text)));
    let mut parts = text.split("Bearer ");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |out, part| {
        let end = part.find(|c: char| c.is_whitespace() || c == '"' || c == '\'').unwrap_or(part.len());
        format!("{out}Bearer {LEFT_OUT}{}", part.get(end..).unwrap_or_default())
    })
}

#[cfg(test)]
mod tests {
    use driftkv_operator::credentials::ClusterCredentials;
    use driftkv_operator::spec::SecuritySpec;
    use serde_json::json;

    use super::{object, text};

    #[test]
    fn what_is_called_secret_is_left_out_and_where_it_is_stays() {
        let mut deployment = json!({
            "metadata": {"managedFields": [1], "annotations": {
                "kubectl.kubernetes.io/last-applied-configuration": "{}", "vault/token": "s.abc", "driftkv.io/applied": "96bc"}},
            "spec": {"automountServiceAccountToken": false, "containers": [{
                "command": ["/driftkv", "--api-token=abc", "-f", "--log-level=info"],
                "env": [
                    {"name": "OTLP_AUTHORIZATION", "value": "Basic abc"},
                    {"name": "DRIFTKV_ADMIN_TOKEN_FILE", "value": "/etc/driftkv-admin/accepted"},
                    {"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}]}],
                "volumes": [{"secret": {"secretName": "demo-admin"}}]},
        });
        object(&mut deployment);
        let expected = json!({
            "metadata": {"annotations": {"vault/token": "[left out]", "driftkv.io/applied": "96bc"}},
            "spec": {"automountServiceAccountToken": false, "containers": [{
                "command": ["/driftkv", "--api-token=[left out]", "-f", "--log-level=info"],
                "env": [
                    {"name": "OTLP_AUTHORIZATION", "value": "[left out]"},
                    {"name": "DRIFTKV_ADMIN_TOKEN_FILE", "value": "/etc/driftkv-admin/accepted"},
                    {"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}]}],
                "volumes": [{"secret": {"secretName": "demo-admin"}}]},
        });
        assert_eq!(deployment, expected);
    }

    #[test]
    fn secrets_by_other_names_in_the_next_word_and_in_addresses_are_left_out() {
        let mut container = json!({
            "args": ["--token", "abc", "--token-file", "/etc/t", "--admin-token", "--verbose"],
            "env": [
                {"name": "OTEL_EXPORTER_OTLP_HEADERS", "value": "x-key=abc"},
                {"name": "AWS_SECRET_ACCESS_KEY", "value": "abc"},
                {"name": "TLS_PRIVATE_KEY", "value": "abc"}],
        });
        object(&mut container);
        let expected = json!({
            "args": ["--token", "[left out]", "--token-file", "/etc/t", "--admin-token", "[left out]"],
            "env": [
                {"name": "OTEL_EXPORTER_OTLP_HEADERS", "value": "[left out]"},
                {"name": "AWS_SECRET_ACCESS_KEY", "value": "[left out]"},
                {"name": "TLS_PRIVATE_KEY", "value": "[left out]"}],
        });
        assert_eq!(container, expected);
        let log = "to https://me:pw@host:1/x?y=a@b and http://host/a@b, grpc://t0k@h \"s3://k:s@b\"";
        let expected =
            "to https://[left out]@host:1/x?y=a@b and http://host/a@b, grpc://[left out]@h \"s3://[left out]@b\"";
        assert_eq!(text(log, &[]), expected);
    }

    #[test]
    #[allow(clippy::unwrap_used)]
    fn no_secret_of_a_closed_cluster_is_left_although_none_is_known() {
        let keys = ClusterCredentials::next(None, &SecuritySpec::default(), &[], 1 << 30, &[]).unwrap();
        let stored: serde_json::Value = serde_json::from_str(&text(&keys.to_text(), &[])).unwrap();
        for place in ["/pageKey", "/users/0/tokens/1", "/ca/key", "/node/key"] {
            assert_eq!(stored.pointer(place).unwrap().as_str().unwrap().trim(), "[left out]", "{place}");
        }
        let files = keys.node_files();
        let key = files.get("tls.key").unwrap();
        assert_eq!(text(&format!("a {key}b {}", key.split_at(60).0), &[]), "a [left out]\nb [left out]");
        let public = format!("{}image@sha256:{1} containerd://{1}", keys.ca_pem(), "0f".repeat(32));
        assert_eq!(text(&public, &[]), public);
    }

    #[test]
    fn a_known_secret_is_nowhere_in_a_text_and_neither_is_what_follows_bearer() {
        let needles = ["0123456789abcdef".to_owned(), "ab".to_owned()];
        let log = "token 0123456789abcdef of ab\nauthorization: Bearer xyz\n{\"h\":\"Bearer x.y\"}";
        let expected = "token [left out] of ab\nauthorization: Bearer [left out]\n{\"h\":\"Bearer [left out]\"}";
        assert_eq!(text(log, &needles), expected);
    }
}

//! Which proxy leads to the API server, by the rules that kubectl follows.
//! A proxy in the kubeconfig always counts. One in the environment does not if the server is on this
//! machine, or if NO_PROXY names the server.

use std::net::IpAddr;

use ipnet::IpNet;
use tonic::codegen::http::Uri;

/// The proxy for `server`, or `None` if there is none on the way. `named` is the one in the
/// kubeconfig, and `variable` reads the environment.
///
/// Errors: the address of the proxy is wrong, or of a kind that is not supported. It may hold a
/// password, so it is not repeated.
pub fn before(
    server: &Uri,
    named: Option<&str>,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Option<Uri>, String> {
    if let Some(named) = named {
        return address(named).map(Some);
    }
    let is_http = server.scheme_str() == Some("http");
    let names = if is_http { ["HTTP_PROXY", "http_proxy"] } else { ["HTTPS_PROXY", "https_proxy"] };
    let first = |names: [&str; 2]| names.into_iter().filter_map(&variable).find(|value| !value.is_empty());
    let Some(proxy) = first(names) else { return Ok(None) };
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']).to_ascii_lowercase();
    let port = server.port_u16().unwrap_or(if is_http { 80 } else { 443 });
    let is_here = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    let spared = first(["NO_PROXY", "no_proxy"]).unwrap_or_default();
    if is_here || spared.split(',').any(|entry| names_server(&entry.trim().to_ascii_lowercase(), &host, port)) {
        return Ok(None);
    }
    address(&proxy).map(Some)
}

fn address(text: &str) -> Result<Uri, String> {
    let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
    let text = match scheme.to_ascii_lowercase().as_str() {
        scheme @ ("http" | "https") => format!("{scheme}://{rest}"),
        // Both leave the names to the proxy.
        "socks5" | "socks5h" => format!("socks5://{rest}"),
        _ => return Err("the address of its proxy must begin with http://, https:// or socks5://".to_owned()),
    };
    text.parse().map_err(|error| format!("the address of its proxy is wrong: {error}"))
}

/// Whether an entry of NO_PROXY names the server: `*`, an address or a range of them, or a domain,
/// with or without a port.
fn names_server(entry: &str, host: &str, port: u16) -> bool {
    let ip = host.parse::<IpAddr>().ok();
    if let Ok(range) = entry.parse::<IpNet>() {
        return ip.is_some_and(|ip| range.contains(&ip));
    }
    let (name, only): (&str, Option<u16>) = match entry.rsplit_once(':') {
        Some((name, only)) if entry.parse::<IpAddr>().is_err() && !entry.ends_with(']') => (name, only.parse().ok()),
        _ => (entry, None),
    };
    let name = name.trim_matches(['[', ']']);
    if name.is_empty() || only.is_some_and(|only| only != port) {
        return false;
    }
    let is_below = |domain: &str| host.strip_suffix(domain).is_some_and(|rest| rest.ends_with('.'));
    match (name.strip_prefix("*.").or(name.strip_prefix('.')), ip) {
        _ if name == "*" => true,
        (_, Some(ip)) => name.parse() == Ok(ip),
        (Some(domain), None) => is_below(domain),
        (None, None) => host == name || is_below(name),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{before, names_server};

    fn way(server: &str, named: Option<&str>, variables: &[(&str, &str)]) -> Option<String> {
        let variable =
            |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        before(&server.parse().unwrap(), named, variable).unwrap().map(|proxy| proxy.to_string())
    }

    #[test]
    fn the_environment_leads_through_a_proxy_unless_no_proxy_names_the_server() {
        let proxy = ("HTTPS_PROXY", "http://proxy:3128");
        let through = Some("http://proxy:3128/".to_owned());
        assert_eq!(way("https://api.example:6443", None, &[proxy]), through);
        assert_eq!(way("https://api.example:6443", None, &[proxy, ("NO_PROXY", "proxy, other.example,")]), through);
        assert_eq!(way("https://api.example:6443", None, &[proxy, ("no_proxy", "localhost,,.example")]), None);
        assert_eq!(way("https://api.example", None, &[("HTTP_PROXY", "http://proxy:3128")]), None, "for http only");
        assert_eq!(way("https://api.example", None, &[("https_proxy", "proxy:3128")]), through);
        for here in ["https://127.0.0.1:6443", "https://localhost:6443", "https://[::1]:6443"] {
            assert_eq!(way(here, None, &[proxy]), None, "{here}");
        }
    }

    #[test]
    fn the_proxy_of_the_kubeconfig_counts_whatever_the_environment_says() {
        let variables = [("HTTPS_PROXY", "http://other:1"), ("NO_PROXY", "*")];
        let named = way("https://10.0.0.1", Some("socks5h://bastion:1080"), &variables);
        assert_eq!(named.as_deref(), Some("socks5://bastion:1080/"));
        for wrong in ["http://me:secret@ b", "socks4://me:secret@b:1"] {
            let message = before(&"https://a".parse().unwrap(), Some(wrong), |_| None).unwrap_err();
            assert!(message.contains("proxy") && !message.contains("secret"), "{message}");
        }
    }

    #[test]
    fn entries_name_servers_as_they_do_for_kubectl() {
        for (entry, host, port) in [
            ("*", "api.example", 443),
            ("api.example", "api.example", 443),
            ("example", "api.example", 443),
            (".example", "api.example", 443),
            ("*.example", "api.example", 443),
            ("api.example:6443", "api.example", 6443),
            ("10.0.0.0/8", "10.1.2.3", 443),
            ("10.1.2.3", "10.1.2.3", 443),
            ("10.1.2.3:443", "10.1.2.3", 443),
            ("fd00::/8", "fd00::1", 443),
            ("fd00::1", "fd00::1", 443),
            ("[fd00::1]", "fd00::1", 443),
            ("[fd00::1]:6443", "fd00::1", 6443),
        ] {
            assert!(names_server(entry, host, port), "{entry} names {host}:{port}");
        }
        for (entry, host, port) in [
            ("", "api.example", 443),
            (".api.example", "api.example", 443),
            ("pi.example", "api.example", 443),
            ("api.example:443", "api.example", 6443),
            ("10.0.0.0/8", "11.1.2.3", 443),
            ("2.3", "10.1.2.3", 443),
            ("fd00::1", "fd00::2", 443),
        ] {
            assert!(!names_server(entry, host, port), "{entry} does not name {host}:{port}");
        }
    }
}

//! What `status` says about TLS and tokens: the mode, the certificate, nodes whose credentials differ, and who still
//! calls with which token. A person needs the last to know when a token can go, or when the cluster can be secured.

use std::collections::BTreeMap;

use driftkv_admin::health::{Finding, diagnose, is_renewal_overdue};
use driftkv_proto::v1::{SecurityStatus, StatusReply};
use serde_json::{Value, json};

use crate::program;
use crate::style::{count, date, duration};

const UNSECURED: &str = "open";

/// What the nodes that answer say together.
#[derive(Default)]
pub struct Summary<'a> {
    /// The names of the nodes by their mode.
    modes: BTreeMap<&'static str, Vec<&'a str>>,
    /// The same by the hash of their folder.
    folders: BTreeMap<&'a str, Vec<&'a str>>,
    problems: Vec<(&'a str, &'a str)>,
    /// When the first certificate ends.
    ends_ms: Option<u64>,
    /// The last use and the open sessions, by user and number.
    tokens: BTreeMap<(&'a str, u32), (u64, u64)>,
    /// When each address was last served without a token.
    anonymous: BTreeMap<&'a str, u64>,
}

impl<'a> Summary<'a> {
    /// Sums up `known`.
    pub fn of(known: &[&'a StatusReply]) -> Summary<'a> {
        let mut all = Summary::default();
        for StatusReply { name, security, .. } in known {
            all.modes.entry(mode(security.as_ref())).or_default().push(name);
            let Some(reported) = security else { continue };
            all.folders.entry(&reported.folder_hash).or_default().push(name);
            all.ends_ms = Some(all.ends_ms.unwrap_or(u64::MAX).min(reported.certificate_ends_ms));
            for token in &reported.tokens {
                let (used_ms, sessions) = all.tokens.entry((&token.user, token.number)).or_default();
                (*used_ms, *sessions) = (token.last_used_ms.max(*used_ms), *sessions + u64::from(token.sessions));
            }
            for caller in &reported.anonymous {
                let seen_ms = all.anonymous.entry(&caller.address).or_default();
                *seen_ms = caller.last_seen_ms.max(*seen_ms);
            }
        }
        for (name, finding) in diagnose(known) {
            if let Finding::CredentialsUnusable(why) = finding {
                all.problems.push((name, why));
            }
        }
        all
    }

    /// The mode of the node that demands least. `None` if no node answers.
    fn mode(&self) -> Option<&'static str> {
        [UNSECURED, "Optional", "Required"].into_iter().find(|mode| self.modes.contains_key(mode))
    }

    /// The line of a cluster in which no node speaks TLS. It is empty for any other.
    pub fn unsecured_line(&self) -> &'static str {
        let is_unsecured = self.mode().is_some() && self.ends_ms.is_none();
        if is_unsecured { "security: open; anyone who reaches a node can read and write\n" } else { "" }
    }

    /// The lines of a cluster in which some node speaks TLS.
    pub fn remarks(&self, now_ms: u64) -> Vec<String> {
        let Some((mode, ends_ms)) = self.mode().zip(self.ends_ms) else { return Vec::new() };
        let means = if mode == "Required" {
            "callers need TLS and a token"
        } else {
            "callers without a token can read and write"
        };
        let mut lines = vec![format!("security: {mode}; {means}; certificate until {}", date(ends_ms / 1000))];
        if is_renewal_overdue(ends_ms, now_ms) {
            let who = if program::is_plugin() { "the operator" } else { "`driftkv secure`" };
            lines.push(format!(
                "  the certificate is overdue for renewal, which {who} does; after its end, new connections fail"
            ));
        }
        for (what, nodes) in [("modes", &self.modes), ("credentials", &self.folders)] {
            let places: Vec<String> = nodes.iter().map(|(it, names)| format!("{it} at {}", names.join(", "))).collect();
            lines.extend((places.len() > 1).then(|| format!("  the {what} differ: {}", places.join("; "))));
        }
        lines.extend(self.problems.iter().map(|(name, why)| format!("  {name} does not use all of its folder: {why}")));
        let ago = |ms: u64| duration(now_ms.saturating_sub(ms));
        for ((user, number), (used_ms, sessions)) in &self.tokens {
            let used = if *used_ms == 0 {
                "not used since the nodes started".to_owned()
            } else {
                format!("used {} ago", ago(*used_ms))
            };
            lines.push(format!("  token {number} of {user}: {used}, {}", count(*sessions, "open session")));
        }
        lines.extend(
            self.anonymous.iter().map(|(address, ms)| format!("  without a token: {address}, served {} ago", ago(*ms))),
        );
        lines
    }

    /// The same for programs.
    pub fn json(&self) -> Value {
        let tokens = self.tokens.iter().map(|((user, number), (used_ms, sessions))| {
            json!({ "user": user, "number": number, "lastUsedMs": used_ms, "sessions": sessions })
        });
        let anonymous = self.anonymous.iter().map(|(address, ms)| json!({ "address": address, "lastSeenMs": ms }));
        json!({
            "mode": self.mode(), "certificateEndsMs": self.ends_ms, "foldersDiffer": self.folders.len() > 1,
            "tokens": tokens.collect::<Vec<_>>(), "anonymous": anonymous.collect::<Vec<_>>(),
        })
    }
}

/// The part of one node, for programs.
pub fn json(reported: &SecurityStatus) -> Value {
    json!({
        "mode": mode(Some(reported)), "folderHash": reported.folder_hash,
        "certificateEndsMs": reported.certificate_ends_ms,
        "externalCertificateEndsMs": Some(reported.external_ends_ms).filter(|ms| *ms > 0),
        "problem": reported.problem,
    })
}

fn mode(reported: Option<&SecurityStatus>) -> &'static str {
    reported.map_or(UNSECURED, |reported| if reported.is_required { "Required" } else { "Optional" })
}

#[cfg(test)]
mod tests {
    use driftkv_proto::v1::{AnonymousCaller, TokenUse};

    use super::{SecurityStatus, StatusReply, Summary};

    #[test]
    fn a_cluster_is_as_secure_as_its_weakest_node_and_uses_are_summed_up() {
        let node = |name: &str, is_required, last_used_ms, problem: &str| {
            let security = SecurityStatus {
                external_ends_ms: 0,
                is_required,
                folder_hash: format!("{name}{name}"),
                certificate_ends_ms: 86_400_000,
                problem: problem.to_owned(),
                tokens: vec![TokenUse { user: "shop".to_owned(), number: 2, last_used_ms, sessions: 1 }],
                anonymous: vec![AnonymousCaller { address: "10.0.0.7".to_owned(), last_seen_ms: last_used_ms }],
            };
            StatusReply { name: name.to_owned(), security: Some(security), ..StatusReply::default() }
        };
        let (a, b) = (node("a", true, 40_000, ""), node("b", false, 0, "tls.crt is cut short"));
        let lines = [
            "security: Optional; callers without a token can read and write; certificate until 1970-01-02",
            "  the certificate is overdue for renewal, which `driftkv secure` does; after its end, new connections fail",
            "  the modes differ: Optional at b; Required at a",
            "  the credentials differ: aa at a; bb at b",
            "  b does not use all of its folder: tls.crt is cut short",
            "  token 2 of shop: used 20s ago, 2 open sessions",
            "  without a token: 10.0.0.7, served 20s ago",
        ];
        assert_eq!(Summary::of(&[&a, &b]).remarks(60_000), lines);
        assert_eq!(Summary::of(&[&a, &StatusReply::default()]).json().get("mode"), Some(&"open".into()));
        assert!(Summary::of(&[]).unsecured_line().is_empty() && Summary::of(&[&a]).unsecured_line().is_empty());
    }
}

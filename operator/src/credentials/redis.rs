//! The URL with which a user's Redis client connects.
//! Invariant: it has the same token as the user's file `token`, so it follows every rotation.

use driftkv_proto::security::Right;

use super::ClusterCredentials;
use crate::spec::DatabaseSpec;

/// The name of the file with the URL.
pub const REDIS_URL: &str = "redis-url";

/// Where users reach the Redis API.
#[derive(Clone, Copy, Debug)]
pub struct RedisEndpoint<'a> {
    /// Its port at the host of the cluster.
    pub port: u16,
    /// The databases, in the order of the manifest. It is empty if the cluster has no Redis API.
    pub databases: &'a [DatabaseSpec],
}

impl ClusterCredentials {
    /// The database for the URL of `user`, if it has a right to any.
    ///
    /// Unless the manifest names one, it is the first of the `preferred` ones that the user may read, so that no
    /// application is moved away from its data. Without one, the order of the manifest decides.
    pub fn redis_database(&self, user: &str, databases: &[DatabaseSpec], preferred: &[u32]) -> Option<u32> {
        let user = self.users.iter().find(|holder| holder.name == user)?;
        let rights = &user.for_nodes();
        let with = |right| databases.iter().filter(move |it| rights.may(right, it.bucket.as_bytes()));
        let usable: Vec<u32> = with(Right::Write).chain(with(Right::Read)).map(|database| database.number).collect();
        let named = databases.iter().filter(|it| it.default_for.contains(&user.name)).map(|it| &it.number);
        named.chain(preferred).find(|number| usable.contains(number)).or(usable.first()).copied()
    }

    /// Explains the first entry of a `defaultFor` that has no effect.
    pub fn ineffective_default(&self, databases: &[DatabaseSpec]) -> Option<String> {
        databases.iter().find_map(|DatabaseSpec { number, default_for, .. }| {
            let user = default_for.iter().find(|user| self.redis_database(user, databases, &[]) != Some(*number))?;
            Some(format!(
                "defaultFor of Redis database {number} has no effect for {user:.63}. Name each user only once, and \
                 only users that may read its bucket."
            ))
        })
    }

    /// The URL of `user` with that database, once it has a token.
    pub fn redis_url(&self, user: &str, host: &str, redis: RedisEndpoint<'_>, preferred: &[u32]) -> Option<String> {
        let number = self.redis_database(user, redis.databases, preferred)?;
        let user = self.users.iter().find(|holder| holder.name == user)?;
        let token = user.tokens.get(&user.given?)?;
        let host = if host.contains(':') && !host.starts_with('[') { format!("[{host}]") } else { host.to_owned() };
        // Names have only a-z, 0-9 and -, and tokens only hexadecimal digits, so neither needs an escape.
        Some(format!("rediss://{}:{token}@{host}:{}/{number}", user.name, redis.port))
    }
}

/// The number of the database that `url` names.
pub fn database_in(url: &str) -> Option<u32> {
    url.trim().rsplit_once('/')?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]

    use driftkv_proto::security::folder::TOKEN;
    use serde_json::{Value, from_value, json};

    use super::{ClusterCredentials, DatabaseSpec, RedisEndpoint};

    fn next(last: Option<&ClusterCredentials>, users: Value) -> ClusterCredentials {
        ClusterCredentials::next(last, &from_value(json!({"users": users})).unwrap(), &[], 1_800_000_000, &[]).unwrap()
    }

    /// The URL of `user`, with `TOKEN` in place of the token in its files.
    fn url(credentials: &ClusterCredentials, user: &str, host: &str) -> Option<String> {
        let database = |(number, bucket): (u32, &str)| DatabaseSpec {
            number,
            bucket: bucket.into(),
            allow: vec![],
            default_for: vec![],
            default_expiry: None,
        };
        let databases = [(5, "limits"), (0, "sessions")].map(database);
        let url = credentials.redis_url(user, host, RedisEndpoint { port: 6379, databases: &databases }, &[])?;
        Some(url.replace(credentials.user_files(host, 7400)[user].get(TOKEN).unwrap(), "TOKEN"))
    }

    #[test]
    fn the_url_names_the_first_database_that_its_user_may_write_or_else_read() {
        for (read, write, number) in
            [("x", "*", Some(5)), ("limits", "sess*", Some(0)), ("sessions", "x", Some(0)), ("x", "y", None)]
        {
            let credentials = next(None, json!([{"name": "a", "read": [read], "write": [write]}]));
            let expected = number.map(|number| format!("rediss://a:TOKEN@demo:6379/{number}"));
            assert_eq!(url(&credentials, "a", "demo"), expected, "{read}, {write}");
        }
    }

    #[test]
    fn the_url_follows_a_new_token_and_can_have_an_ipv6_address() {
        let users = |tokens: &[u32]| json!([{"name": "a", "write": ["*"], "tokens": tokens}]);
        let first = next(None, users(&[1]));
        let second = next(Some(&first), users(&[1, 2]));
        assert_ne!(first.user_files("", 0), second.user_files("", 0));
        assert_eq!(url(&second, "a", "fd00::1").unwrap(), "rediss://a:TOKEN@[fd00::1]:6379/5");
    }
}

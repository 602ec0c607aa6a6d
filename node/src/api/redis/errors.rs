//! Finds the errors that Valkey would not have given, counts them by name, and gives them their codes.
//!
//! Every reply passes here once, just before it is written. Errors are recognised by their text, because that is all
//! that an owner sends of a limit, whatever its release. A new limit needs a row in `names`.
//!
//! Invariants: only the first word changes, and only with `--redis-error-codes`. No name that is counted is made from a
//! client's words. No code begins with a word on which a client repeats a command or a pipeline:
//!
//! | Client | Repeats on |
//! |---|---|
//! | go-redis | `LOADING`, `READONLY`, `MASTERDOWN`, `CLUSTERDOWN`, `TRYAGAIN`, `NOREPLICAS` |
//! | Redisson | the same, `BUSY` and `WAIT` |
//! | redis-py, Predis | `LOADING` |
//! | redis-rb | `READONLY`, `MASTERDOWN` |
//! | most, also ioredis, node-redis, Jedis, Lettuce and StackExchange.Redis | `MOVED`, `ASK`, `NOSCRIPT` |
//!
//! Nor does one begin with a word for which phpredis returns `false`: `ERR`, `NOSCRIPT`, `NOQUORUM`, `NOGOODSLAVE`,
//! `WRONGTYPE`, `BUSYGROUP` and `NOGROUP`.

mod names;

use driftkv_core::redis::Frame;
use driftkv_proto::v1::RedisErrorReason as Reason;

use super::session::Session;

/// Our own errors are shorter than this. Those of scripts can have megabytes.
const READ_BYTES_MAX: usize = 512;

/// What is known of an error.
#[derive(Debug, Default, PartialEq, Eq)]
struct Class {
    /// What replaces `ERR`.
    code: Option<&'static str>,
    /// Outages have none, because they are counted with the requests of all APIs.
    refusal: Option<(Reason, &'static str)>,
}

impl Session {
    /// Counts the errors in a reply, and gives them their codes.
    pub(super) fn report_errors(&self, reply: &mut Frame) {
        match reply {
            Frame::Array(items) => items.iter_mut().for_each(|item| self.report_errors(item)),
            Frame::Error(error) => {
                let text = String::from_utf8_lossy(error.get(..READ_BYTES_MAX).unwrap_or(error));
                let Class { code, refusal } = classify(&text);
                if let Some((reason, name)) = refusal.filter(|_| !self.is_stranger()) {
                    let why = text.trim_start_matches("ERR ");
                    self.api.kv.handle.metrics().redis_errors().record(reason, name, self.database, why);
                }
                if let Some((code, rest)) = code.filter(|_| self.api.has_error_codes).zip(error.strip_prefix(b"ERR")) {
                    *error = [code.as_bytes(), rest].concat().into();
                }
            }
            _ => {}
        }
    }
}

fn classify(error: &str) -> Class {
    let Some(("ERR" | "OOM" | "EXECABORT", text)) = error.split_once(' ') else { return Class::default() };
    // A `WATCH` that has failed was counted then.
    let refusal = refusal(text).filter(|_| !text.contains("its WATCH has failed"));
    let code = match refusal {
        _ if text.starts_with("outcome unknown: ") => Some("UNCERTAIN"),
        // Valkey has this error too, and clients know its words and connect again.
        Some((Reason::Limit, "connections")) => None,
        Some((Reason::Unsupported, _)) => Some("UNSUPPORTED"),
        Some((Reason::Allowance, _)) => Some("NOTALLOWED"),
        Some((Reason::Limit, _)) if !text.starts_with("not applied: overloaded") => Some("LIMIT"),
        _ => text.starts_with("not applied: ").then_some("UNAVAILABLE"),
    };
    Class { code, refusal }
}

/// Order: the errors that quote a client come first, because its words could pass for those of a limit.
fn refusal(text: &str) -> Option<(Reason, &'static str)> {
    let quoted = text.split('\'').nth(1).unwrap_or_default();
    if text.starts_with("unknown command '") {
        return Some(names::of_command(quoted));
    }
    if text.starts_with("unknown subcommand '") {
        let command = text.rsplit_once("': driftkv has ")?.1.split(' ').next()?;
        return Some(names::of_subcommand(command, quoted));
    }
    if text.ends_with("a script of driftkv calls only commands for its key") {
        let name = names::missing_command(quoted);
        return Some(name.map_or((Reason::Limit, "scriptCommands"), |name| (Reason::Unsupported, name)));
    }
    if text.contains("the scripts of driftkv") {
        return Some((Reason::Unsupported, names::of_lua(quoted).unwrap_or("Lua globals")));
    }
    if let Some((what, _)) = text.split_once(" needs the allowance ") {
        let other = if what == "a script" { "EVAL" } else { "MULTI" };
        return Some((Reason::Allowance, what.split(' ').next().and_then(names::served_command).unwrap_or(other)));
    }
    names::of_phrase(text)
}

#[cfg(test)]
mod tests {
    use driftkv_core::effect::Failure;
    use driftkv_core::redis::Interrupt;

    use super::super::store::Fault;
    use super::*;

    fn class_of(fault: impl Into<Fault>) -> (Option<&'static str>, Option<&'static str>) {
        let Frame::Error(error) = fault.into().into() else { return (None, None) };
        let Class { code, refusal } = classify(&String::from_utf8_lossy(&error));
        (code.filter(|_| error.starts_with(b"ERR")), refusal.map(|(_, name)| name))
    }

    #[test]
    fn an_unknown_outcome_says_so_whatever_its_cause() {
        assert_eq!(class_of(Failure::ShuttingDown { maybe_applied: true }), (Some("UNCERTAIN"), None));
        assert_eq!(class_of(Failure::ShuttingDown { maybe_applied: false }), (Some("UNAVAILABLE"), None));
        assert_eq!(class_of(Fault::too_many_steps()), (Some("LIMIT"), Some("transactionCommands")));
        assert_eq!(class_of(Fault::too_many_steps().with_unknown_outcome()).0, Some("UNCERTAIN"));
        assert_eq!(class_of(Fault::disturbed_rename()), (Some("UNCERTAIN"), Some("renameAttempts")));
    }

    #[test]
    fn what_is_full_is_counted_by_name() {
        for (failure, name) in [
            (Failure::DiskFull { bytes_free: 0, bytes_reserved: 0 }, "disk"),
            (Failure::DiskFull { bytes_free: 1, bytes_reserved: 2 }, "disk"),
            (Failure::IndexFull { node: "a".to_owned(), bytes_max: 0 }, "index"),
            (Failure::QuotaExceeded(String::new()), "quota"),
        ] {
            assert_eq!(class_of(failure), (None, Some(name)));
        }
        assert_eq!(class_of(Failure::from(Interrupt::Busy)), (Some("UNAVAILABLE"), Some("scriptLoad")));
    }

    #[test]
    fn what_an_owner_of_release_0_4_0_lacks_is_named() {
        for (why, name) in [
            ("user_script:1: table.maxn is beyond the limit of driftkv", "table.maxn"),
            ("user_script:1: the global 'cjson' does not exist in the scripts of driftkv", "cjson"),
        ] {
            assert_eq!(class_of(Failure::InvalidArgument(why.to_owned())), (Some("UNSUPPORTED"), Some(name)));
        }
    }

    #[test]
    fn the_errors_of_scripts_stay_as_they_are() {
        for error in ["ERR quota exceeded: try later", "LIMIT reached", "ERR user_script:1: table.sort failed", "ERR"] {
            assert_eq!(classify(error), Class::default(), "{error}");
        }
    }
}

//! The names under which refusals are counted.
//! Invariant: all are constants, so clients can neither crowd a name out nor put their data into metrics.

use driftkv_core::redis::Command;
use driftkv_proto::v1::RedisErrorReason::{self as Reason, Limit, Probe, Unknown, Unsupported};

use crate::api::redis::ServerCommand;

const OTHER: &str = "other";

/// Clients and monitors send these to learn what a server has, and go on after `ERR`. Redisson looks for
/// `ERR unknown command` after `EVALSHA_RO`, `SORT_RO`, `WAIT` and `WAITAOF`.
const PROBES: &str = "\
    ACL CLIENT CLUSTER COMMAND COMMANDLOG CONFIG DEBUG EVALSHA_RO LATENCY MEMORY MODULE ROLE SENTINEL SLOWLOG \
    SORT_RO WAIT WAITAOF";

/// The other commands of Valkey that we lack. `tests/clients/redis/test_errors.py` compares them with a real one.
const COMMANDS: &str = "\
    APPEND ASKING BGREWRITEAOF BGSAVE BITCOUNT BITFIELD BITFIELD_RO BITOP BITPOS CLUSTERSCAN COPY DELIFEQ DUMP \
    EVAL_RO FAILOVER FCALL FCALL_RO GEOADD GEODIST GEOHASH GEOPOS GEORADIUS GEORADIUSBYMEMBER GEORADIUSBYMEMBER_RO \
    GEORADIUS_RO GEOSEARCH GEOSEARCHSTORE GETBIT HEXPIRE HEXPIREAT HEXPIRETIME HGETDEL HGETEX HPERSIST HPEXPIRE \
    HPEXPIREAT HPEXPIRETIME HPTTL HSETEX HTTL LASTSAVE LCS LINSERT LOLWUT MIGRATE MONITOR MOVE MSETEX OBJECT PFADD \
    PFCOUNT PFDEBUG PFMERGE PFSELFTEST PSYNC RANDOMKEY RENAMENX REPLCONF REPLICAOF RESTORE RESTORE-ASKING SAVE \
    SDIFFSTORE SETBIT SETRANGE SHUTDOWN SINTERSTORE SLAVEOF SMOVE SORT SUBSTR SUNIONSTORE SWAPDB SYNC TOUCH XACK \
    XADD XAUTOCLAIM XCLAIM XDEL XGROUP XINFO XLEN XPENDING XRANGE XREAD XREADGROUP XREVRANGE XSETID XTRIM ZDIFFSTORE \
    ZINTERSTORE ZRANGESTORE ZUNIONSTORE";

const SUBCOMMANDS: &str = "\
    CLIENT|CACHING CLIENT|CAPA CLIENT|GETREDIR CLIENT|HELP CLIENT|IMPORT-SOURCE CLIENT|INFO CLIENT|KILL \
    CLIENT|LIST CLIENT|NO-EVICT CLIENT|NO-TOUCH CLIENT|PAUSE CLIENT|REPLY CLIENT|TRACKING CLIENT|TRACKINGINFO \
    CLIENT|UNBLOCK CLIENT|UNPAUSE CONFIG|HELP CONFIG|RESETSTAT CONFIG|REWRITE CONFIG|SET FUNCTION|DELETE \
    FUNCTION|DUMP FUNCTION|HELP FUNCTION|KILL FUNCTION|LIST FUNCTION|LOAD FUNCTION|RESTORE FUNCTION|STATS \
    PUBSUB|HELP SCRIPT|DEBUG SCRIPT|HELP SCRIPT|KILL SCRIPT|SHOW";

/// The commands of popular modules.
const MODULES: &str = "BF.* CF.* CL.* CMS.* FT.* JSON.* TDIGEST.* TOPK.* TS.*";

/// What scripts lack wholly or in part.
const LUA: &str = "\
    _G _VERSION cmsgpack collectgarbage coroutine gcinfo getmetatable load loadstring os setmetatable struct \
    cjson.decode cjson.encode cjson.new cjson.decode_invalid_numbers cjson.decode_max_depth \
    cjson.encode_invalid_numbers cjson.encode_keep_buffer cjson.encode_max_depth cjson.encode_number_precision \
    cjson.encode_sparse_array math.randomseed redis.acl_check_cmd redis.set_repl string.dump string.find \
    string.gfind string.gmatch string.gsub string.match";

/// What they also lack at an owner of release 0.4.0.
const NEWER_LUA: &str = "bit cjson pcall rawset xpcall table.foreach table.foreachi table.maxn table.sort";

/// The words by which each other refusal is known. The first row that fits counts.
const PHRASES: &[(&str, Reason, &str)] = &[
    ("(limits.keyBytesMax)", Limit, "keyBytesMax"),
    ("(limits.valueBytesMax)", Limit, "valueBytesMax"),
    ("(limits.namesMax)", Limit, "namesMax"),
    ("(limits.stateBytesMax)", Limit, "stateBytesMax"),
    ("have the limit raised. Expired keys count", Limit, "quota"),
    ("has no memory left for new keys", Limit, "index"),
    ("bytes left, and this write needs", Limit, "disk"),
    ("the disks of too many nodes", Limit, "disk"),
    ("max number of clients reached: ", Limit, "connections"),
    ("spec.redis.databases declares", Limit, "databases"),
    ("would overflow the limit of driftkv", Limit, "countRange"),
    ("keys are beyond the limit of driftkv; use SCAN", Limit, "keysListed"),
    ("the pattern is beyond the limit", Limit, "pattern"),
    ("matching these names is beyond the limit", Limit, "pattern"),
    ("the request is beyond the limit", Limit, "requestSize"),
    ("the transaction is beyond the limit", Limit, "requestSize"),
    ("this pipeline is beyond the limit", Limit, "requestSize"),
    ("its scripts and replies are beyond the limit", Limit, "requestSize"),
    ("the reply is beyond the limit", Limit, "replySize"),
    ("the reply of the script is beyond the limit", Limit, "replySize"),
    ("the reply of a call is beyond the limit", Limit, "replySize"),
    ("the replies for one key are beyond the limit", Limit, "replySize"),
    ("its reply is nested beyond the limit", Limit, "replySize"),
    ("the channel's name is beyond the limit", Limit, "channelName"),
    ("the message is beyond the limit", Limit, "messageSize"),
    ("the messages of the script are beyond the limit", Limit, "messageSize"),
    ("the subscriptions to this database are beyond the limit", Limit, "subscriptions"),
    ("the patterns of this database are beyond the limit", Limit, "subscribedPatterns"),
    ("subscriptions to several databases", Limit, "subscribedDatabases"),
    ("limit of driftkv for PUBSUB", Limit, "channelsListed"),
    ("limit of driftkv for RENAME", Limit, "renameAttempts"),
    ("inside a transaction, which is a limit", Limit, "transactionCommands"),
    ("scripts at once, which is a limit", Limit, "transactionCommands"),
    ("WATCH of several keys", Limit, "watchKeys"),
    ("another key than the watched one", Limit, "watchKeys"),
    ("MSETNX of several keys", Limit, "msetnxKeys"),
    ("a pop of so many keys", Limit, "popKeys"),
    ("a move between two keys", Limit, "moveKeys"),
    ("a script of several keys", Limit, "scriptKeys"),
    ("a script of driftkv reaches only", Limit, "scriptKeys"),
    ("a script with #!", Limit, "scriptText"),
    ("driftkv, which is 100,000 instructions", Limit, "scriptInstructions"),
    ("a count or an index of 100,000", Limit, "scriptInstructions"),
    ("driftkv, which is 16 MiB of memory", Limit, "scriptMemory"),
    ("of processor time for the scripts", Limit, "scriptTime"),
    ("overloaded: scripts ", Limit, "scriptLoad"),
    ("RESP3 in a script", Unsupported, "redis.setresp"),
    ("a reply with the field", Unsupported, "redis.setresp"),
    ("WATCH needs a cluster with a leader", Unsupported, "WATCH"),
    ("runs a release ", Unsupported, "older release"),
    (" is not available yet: the ", Unsupported, "older release"),
    ("COMMAND with a filter", Probe, "COMMAND"),
];

pub(super) fn of_command(name: &str) -> (Reason, &'static str) {
    let probe = find(PROBES, name).map(|name| (Probe, name));
    probe.or_else(|| missing_command(name).map(|name| (Unsupported, name))).unwrap_or((Unknown, OTHER))
}

pub(super) fn of_subcommand(command: &str, subcommand: &str) -> (Reason, &'static str) {
    match (find(PROBES, command), find(SUBCOMMANDS, &format!("{command}|{subcommand}"))) {
        (Some(command), name) => (Probe, name.unwrap_or(command)),
        (None, Some(name)) => (Unsupported, name),
        (None, None) => (Unknown, OTHER),
    }
}

pub(super) fn missing_command(name: &str) -> Option<&'static str> {
    match name.split_once('.') {
        Some((module, _)) => find(MODULES, &format!("{module}.*")),
        None => find(COMMANDS, name),
    }
}

pub(super) fn served_command(name: &str) -> Option<&'static str> {
    Command::find(name.as_bytes()).map(|it| it.name).or_else(|| ServerCommand::find(name.as_bytes()).map(|it| it.name))
}

pub(super) fn of_lua(name: &str) -> Option<&'static str> {
    find(LUA, name).or_else(|| find(NEWER_LUA, name))
}

pub(super) fn of_phrase(text: &str) -> Option<(Reason, &'static str)> {
    if let Some((_, reason, name)) = PHRASES.iter().find(|(phrase, ..)| text.contains(phrase)) {
        return Some((*reason, name));
    }
    let (what, _) = text.split_once("limit of driftkv")?;
    Some(what.split(' ').find_map(of_lua).map_or((Limit, OTHER), |name| (Unsupported, name)))
}

fn find(names: &'static str, wanted: &str) -> Option<&'static str> {
    names.split(' ').find(|name| name.eq_ignore_ascii_case(wanted))
}

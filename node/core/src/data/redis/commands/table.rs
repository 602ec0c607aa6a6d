//! All commands for keys, each with its arity, what it needs, and the function that runs it.

use super::Access::{self, Add, Change, Read, Replace, Take};
use super::{
    Command, Keys, Run, algebra, collections, delete, expiry, lists, pops, random, ranges, sorted_sets, strings,
    type_of, usage,
};
use crate::base::feature::Feature;
use crate::data::redis::Allowance::{self, Conditions, Counters};

const PAGES: &str = "a page has about 1,000, or COUNT if that is more";
const IN_TURN: &str = "tries its keys in turn; one key in MULTI";
const ONE_KEY: &str = "only within one key";

const ALL_SETS: Keys = Keys::Parsed(algebra::call, (-1, 1));
const COUNTED_SETS: Keys = Keys::Parsed(algebra::call, (0, 0));
const BEFORE_TIMEOUT: Keys = Keys::Parsed(pops::call_with_timeout, (-2, 1));
const COUNTED_POP: Keys = Keys::Parsed(pops::call_with_count, (0, 0));

const fn command(name: &'static str, arity: i32, access: Access, run: Run) -> Command {
    Command { name, arity, needs: None, note: "", feature: None, access, keys: Keys::First, run }
}

/// One that release 0.4.0 lacks.
const fn newer(name: &'static str, arity: i32, access: Access, run: Run) -> Command {
    let needs = if matches!(access, Take) { Some(Conditions) } else { None };
    Command { needs, feature: Some(Feature::Collections), ..command(name, arity, access, run) }
}

/// All commands for keys. The most frequent ones come first.
pub static COMMANDS: &[Command] = &[
    command("GET", 2, Read, strings::get),
    command("SET", -3, Replace, strings::set).noting("NX, XX, IFEQ and GET need Conditions"),
    command("INCR", 2, Add, strings::increment).needing(Counters),
    command("INCRBY", 3, Add, strings::increment).needing(Counters),
    command("DECR", 2, Add, strings::increment).needing(Counters),
    command("DECRBY", 3, Add, strings::increment).needing(Counters),
    command("INCRBYFLOAT", 3, Add, strings::increment_by_float).of_floats(),
    command("SETEX", 4, Replace, strings::set_expiring),
    command("PSETEX", 4, Replace, strings::set_expiring),
    command("SETNX", 3, Add, strings::set_if_missing).needing(Conditions),
    command("GETSET", 3, Add, strings::get_and_set).needing(Conditions),
    command("GETDEL", 2, Change, strings::get_and_delete).needing(Conditions),
    command("GETEX", -2, Change, strings::get_and_expire),
    command("GETRANGE", 4, Read, strings::range),
    command("STRLEN", 2, Read, strings::length),
    command("MGET", -2, Read, strings::get_or_nil).of(Keys::Listed).noting("no snapshot"),
    command("MSET", -3, Replace, strings::set).of(Keys::Pairs).noting("several keys need ManyKeys"),
    command("MSETNX", -3, Add, strings::set_if_missing).of(Keys::Pairs).needing(Conditions).noting("one key"),
    command("DEL", -2, Change, delete).of(Keys::Counted),
    command("UNLINK", -2, Change, delete).of(Keys::Counted),
    command("EXISTS", -2, Read, |draft, _, _| Ok(draft.value.is_some().into())).of(Keys::Counted),
    command("TYPE", 2, Read, type_of),
    command("EXPIRE", -3, Change, expiry::expire),
    command("PEXPIRE", -3, Change, expiry::expire),
    command("EXPIREAT", -3, Change, expiry::expire),
    command("PEXPIREAT", -3, Change, expiry::expire),
    command("PERSIST", 2, Change, expiry::persist),
    command("TTL", 2, Read, expiry::time_to_live),
    command("PTTL", 2, Read, expiry::time_to_live),
    command("EXPIRETIME", 2, Read, expiry::time_to_live),
    command("PEXPIRETIME", 2, Read, expiry::time_to_live),
    command("HSET", -4, Add, collections::put_fields),
    command("HMSET", -4, Add, collections::put_fields),
    command("HSETNX", 4, Add, collections::put_if_missing).needing(Conditions),
    command("HINCRBY", 4, Add, collections::increment).needing(Counters),
    command("HINCRBYFLOAT", 4, Add, collections::increment_by_float).of_floats(),
    command("HDEL", -3, Change, collections::remove),
    command("HGET", 3, Read, collections::get),
    command("HMGET", -3, Read, collections::get_many),
    command("HGETALL", 2, Read, collections::all),
    command("HKEYS", 2, Read, collections::all),
    command("HVALS", 2, Read, collections::all),
    command("HEXISTS", 3, Read, collections::has),
    command("HLEN", 2, Read, collections::count),
    command("HSTRLEN", 3, Read, collections::length),
    command("HSCAN", -3, Read, collections::scan).noting(PAGES),
    newer("HRANDFIELD", -2, Read, random::members),
    command("SADD", -3, Add, collections::put_members),
    command("SREM", -3, Change, collections::remove),
    command("SMEMBERS", 2, Read, collections::all),
    command("SISMEMBER", 3, Read, collections::has),
    command("SMISMEMBER", -3, Read, collections::has_many),
    command("SCARD", 2, Read, collections::count),
    command("SSCAN", -3, Read, collections::scan).noting(PAGES),
    newer("SPOP", -2, Take, random::pop),
    newer("SRANDMEMBER", -2, Read, random::members),
    newer("SINTER", -2, Read, algebra::source).of(ALL_SETS).noting("no snapshot"),
    newer("SUNION", -2, Read, algebra::source).of(ALL_SETS).noting("no snapshot"),
    newer("SDIFF", -2, Read, algebra::source).of(ALL_SETS).noting("no snapshot"),
    newer("SINTERCARD", -3, Read, algebra::source).of(COUNTED_SETS).noting("no snapshot"),
    newer("LPUSH", -3, Add, lists::push),
    newer("RPUSH", -3, Add, lists::push),
    newer("LPUSHX", -3, Add, lists::push).needing(Conditions),
    newer("RPUSHX", -3, Add, lists::push).needing(Conditions),
    newer("LPOP", -2, Take, lists::pop),
    newer("RPOP", -2, Take, lists::pop),
    newer("BLPOP", -3, Take, lists::pop_with_key).of(BEFORE_TIMEOUT).noting(IN_TURN),
    newer("BRPOP", -3, Take, lists::pop_with_key).of(BEFORE_TIMEOUT).noting(IN_TURN),
    newer("LMPOP", -4, Take, lists::pop_many).of(COUNTED_POP).noting(IN_TURN),
    newer("BLMPOP", -5, Take, lists::pop_many).of(COUNTED_POP).noting(IN_TURN),
    newer("LMOVE", 5, Take, lists::rotate).of(Keys::Moved).noting(ONE_KEY),
    newer("BLMOVE", 6, Take, lists::rotate).of(Keys::Moved).noting(ONE_KEY),
    newer("RPOPLPUSH", 3, Take, lists::rotate).of(Keys::Moved).noting(ONE_KEY),
    newer("BRPOPLPUSH", 4, Take, lists::rotate).of(Keys::Moved).noting(ONE_KEY),
    newer("LLEN", 2, Read, collections::count),
    newer("LRANGE", 4, Read, lists::range),
    newer("LINDEX", 3, Read, lists::get),
    newer("LPOS", -3, Read, lists::find),
    newer("LSET", 4, Add, lists::set),
    newer("LTRIM", 4, Change, lists::trim),
    newer("LREM", 4, Change, lists::remove),
    newer("ZADD", -4, Add, sorted_sets::add).noting("NX, XX, GT, LT and INCR need Conditions"),
    newer("ZINCRBY", 4, Add, sorted_sets::add).needing(Conditions),
    newer("ZREM", -3, Change, collections::remove),
    newer("ZCARD", 2, Read, collections::count),
    newer("ZSCORE", 3, Read, sorted_sets::scores),
    newer("ZMSCORE", -3, Read, sorted_sets::scores),
    newer("ZRANK", -3, Read, sorted_sets::rank),
    newer("ZREVRANK", -3, Read, sorted_sets::rank),
    newer("ZCOUNT", 4, Read, ranges::count),
    newer("ZLEXCOUNT", 4, Read, ranges::count),
    newer("ZRANGE", -4, Read, ranges::get),
    newer("ZREVRANGE", -4, Read, ranges::get),
    newer("ZRANGEBYSCORE", -4, Read, ranges::get),
    newer("ZREVRANGEBYSCORE", -4, Read, ranges::get),
    newer("ZRANGEBYLEX", -4, Read, ranges::get),
    newer("ZREVRANGEBYLEX", -4, Read, ranges::get),
    newer("ZREMRANGEBYRANK", 4, Change, ranges::remove),
    newer("ZREMRANGEBYSCORE", 4, Change, ranges::remove),
    newer("ZREMRANGEBYLEX", 4, Change, ranges::remove),
    newer("ZPOPMIN", -2, Take, sorted_sets::pop),
    newer("ZPOPMAX", -2, Take, sorted_sets::pop),
    newer("BZPOPMIN", -3, Take, sorted_sets::pop_with_key).of(BEFORE_TIMEOUT).noting(IN_TURN),
    newer("BZPOPMAX", -3, Take, sorted_sets::pop_with_key).of(BEFORE_TIMEOUT).noting(IN_TURN),
    newer("ZMPOP", -4, Take, sorted_sets::pop_many).of(COUNTED_POP).noting(IN_TURN),
    newer("BZMPOP", -5, Take, sorted_sets::pop_many).of(COUNTED_POP).noting(IN_TURN),
    newer("ZRANDMEMBER", -2, Read, random::members),
    newer("ZSCAN", -3, Read, collections::scan).noting(PAGES),
    newer("ZINTER", -3, Read, algebra::source).of(COUNTED_SETS).noting("no snapshot"),
    newer("ZUNION", -3, Read, algebra::source).of(COUNTED_SETS).noting("no snapshot"),
    newer("ZDIFF", -3, Read, algebra::source).of(COUNTED_SETS).noting("no snapshot"),
    newer("ZINTERCARD", -3, Read, algebra::source).of(COUNTED_SETS).noting("no snapshot"),
];

/// It is not among [`COMMANDS`], because its key is not its first word.
pub(in crate::data::redis) static MEMORY_USAGE: Command =
    Command { feature: Some(Feature::MemoryUsage), ..command("MEMORY|USAGE", -2, Read, usage) };

impl Command {
    const fn needing(self, allowance: Allowance) -> Command {
        Command { needs: Some(allowance), ..self }
    }

    const fn noting(self, note: &'static str) -> Command {
        Command { note, ..self }
    }

    const fn of_floats(self) -> Command {
        Command {
            feature: Some(Feature::FloatCounts),
            ..self.needing(Counters).noting("17 decimal places, within ±2^53")
        }
    }

    const fn of(self, keys: Keys) -> Command {
        Command { keys, ..self }
    }
}

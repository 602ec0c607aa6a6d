//! Puts operations and faults into words.

use crate::judges::account::{CheckedHistory, Covers, Key, NIL, OpKind, Seen, Value};
use crate::judges::states::Model;
use crate::judges::zones::{Cluster, Fault};

/// The longest name that is shown whole. Of a longer one only the end is shown.
const NAME_CHARS_MAX: usize = 60;
/// How many values of a set are shown.
const VALUES_MAX: usize = 12;

/// The name of `value` of `key`.
pub(super) fn value(account: &CheckedHistory, key: &Key, model: Model, value: Value) -> String {
    if model == Model::Append { text(account, &key.texts.symbols(value)) } else { short(account.names.name(value)) }
}

/// Says what is wrong with a register.
pub(super) fn of_fault(account: &CheckedHistory, key: &Key, clusters: &[Cluster], fault: Fault) -> String {
    match fault {
        Fault::Phantom(_) => "a read returned a value that nobody wrote".to_owned(),
        Fault::Future { .. } => "a read returned a value before its write began".to_owned(),
        Fault::Conflict(one, other) => {
            let name = |place: usize| {
                let value = clusters.get(place).map_or(NIL, |cluster| cluster.value);
                if value == key.initial {
                    format!("{} (the initial value)", short(account.names.name(value)))
                } else {
                    short(account.names.name(value))
                }
            };
            format!(
                "no order explains all answers, because {} would have to be there both before and after {}",
                name(one),
                name(other)
            )
        }
    }
}

/// Says what an operation did.
pub(super) fn did(account: &CheckedHistory, key: &Key, did: &OpKind) -> String {
    let names = &account.names;
    // Only the append model has texts.
    let name = |value: &Value| match key.texts.is_used() {
        true => text(account, &key.texts.symbols(*value)),
        false => short(names.name(*value)),
    };
    let set = |values: &[Value]| {
        let mut listed: Vec<_> = values.iter().take(VALUES_MAX).map(name).collect();
        if values.len() > VALUES_MAX {
            listed.push(format!("and {} more", values.len() - VALUES_MAX));
        }
        format!("{{{}}}", listed.join(" "))
    };
    match did {
        OpKind::Read(Seen::Anything) => "read".to_owned(),
        OpKind::Read(Seen::One(value)) => format!("read {}", name(value)),
        OpKind::Read(Seen::Many(values)) => format!("read {}", set(values)),
        OpKind::Write(value) => format!("write {}", name(value)),
        OpKind::Swap { from, to } => format!("cas {} {}", name(from), name(to)),
        OpKind::Differs(value) => format!("cas from {}, refused", name(value)),
        OpKind::Append(symbols) => format!("append {}", text(account, symbols)),
        OpKind::Add(value) => format!("add {}", name(value)),
        OpKind::Replace { id, is_delete, covers } => {
            let what = if *is_delete { "delete" } else { "put" };
            let over = match covers {
                Covers::These(covers) => set(covers),
                Covers::Everything => "everything".to_owned(),
            };
            format!("{what} {} over {over}", name(id))
        }
    }
}

fn text(account: &CheckedHistory, symbols: &[u32]) -> String {
    short(&symbols.iter().map(|symbol| account.names.symbol(*symbol)).collect::<String>())
}

fn short(name: &str) -> String {
    let count = name.chars().count();
    if count <= NAME_CHARS_MAX {
        return name.to_owned();
    }
    let end: String = name.chars().skip(count - NAME_CHARS_MAX).collect();
    format!("({} characters)…{end}", count)
}

//! The ways out when the members cannot change as they were asked to.
//! Invariant: the plugin is never advised to run a command that only `driftkv` has.

use driftkv_admin::view::View;
use driftkv_proto::v1::Member;

use crate::program;
use crate::style::shell;

/// How to correct the address of a node without a majority.
pub const READDRESS: &str = "start it with the right --advertise-peer, and run `driftkv bootstrap` with all nodes";

/// What to do while no majority of the members serves.
pub fn no_majority(view: &View) -> String {
    let absent = view.layout.members.iter().filter(|member| !view.serves(member.incarnation));
    let mut names: Vec<&str> = absent.map(|member| member.name.as_str()).collect();
    names.sort_unstable();
    let mut message = "A majority of the members must run with their data, and reach each other.".to_owned();
    if !names.is_empty() {
        message += &format!(" These do not serve: {}.", names.join(", "));
    }
    if !program::is_plugin() {
        message += &format!("\nIf the layout has a wrong address of a node, {READDRESS}.");
    }
    format!("{message}\nIf disks are gone, {}.", rescue(program::is_plugin()))
}

/// What is left to do when most disks are gone.
pub fn rescue(is_plugin: bool) -> String {
    let then = match is_plugin {
        true => "import it into a new cluster, or create one from a backup with `spec.restoreFrom`",
        false => "see `driftkv restore --help`",
    };
    format!("save what is left with `{}`, and {then}", program::command("export --node NODE -f FILE"))
}

/// How the node at the admin address `new` takes the place of the member `old`.
pub fn replacement(old: &str, new: &str) -> String {
    let command = program::command(&format!("layout replace {} --with {}", shell(old), shell(new)));
    format!("If {old} is gone for good, an empty node of any name can take its place:\n  {command}")
}

/// What to do about a member that has never heard that it is one.
pub fn never_arrived(Member { name, .. }: &Member) -> String {
    let set = program::command(&format!("layout set {} --peer-address HOST:PORT", shell(name)));
    let lost = if program::is_plugin() { " --lost" } else { "" };
    let remove = program::command(&format!("layout remove {}{lost}", shell(name)));
    format!("open its peer port, correct the address with `{set}`, or take it out with `{remove}`")
}

#[cfg(test)]
mod tests {
    use super::rescue;

    #[test]
    fn the_plugin_is_not_sent_to_a_command_that_it_lacks() {
        let advice = rescue(true);
        assert!(advice.contains("spec.restoreFrom") && advice.contains("export --node"), "{advice}");
        assert!(!advice.contains("driftkv restore") && rescue(false).contains("driftkv restore"), "{advice}");
    }
}

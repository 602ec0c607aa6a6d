//! The reference of the four programs, from the same definitions as their `--help`.
//! It is written from clap's model and not from its output, which depends on the terminal and shows
//! the values of environment variables.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use clap::builder::PossibleValue;
use clap::{Arg, ArgAction, Command, CommandFactory};
use regex::Regex;

use crate::markdown::{Page, code, lines, link, prose, sentences, table};

const INTRODUCTION: &str = "\
This page has every command and flag of the four programs. Each of them prints the same with `--help`,
and its version with `--version`. Where a flag can also be set in the environment, the name of its variable
stands below it.";

/// A default that the help describes in words, because it is no fixed value.
static DESCRIBED_DEFAULT: LazyLock<Regex> = LazyLock::new(|| Regex::new(r" ?\[default: ([^\[\]]*)\]").unwrap());

/// For each table of flags that was shown under a heading, the command that it was shown with.
type Shown = BTreeMap<String, String>;

/// The command lines of all programs.
pub fn programs() -> [Command; 4] {
    let [driftkv, plugin] = driftkv_cli::command_lines();
    [driftkv, plugin, driftkv_node::config::command_line(), driftkv_operator::controller::args::Args::command()]
}

/// The text of `docs/reference/commands.md`.
pub fn page() -> String {
    let mut page = Page::new("Commands", "the help texts of the programs", INTRODUCTION);
    let mut programs = programs();
    programs.iter_mut().for_each(Command::build);
    page.add(overview("Program", programs.iter()));
    for program in &programs {
        describe(&mut page, program, 2, &mut Shown::new());
    }
    page.finish()
}

/// Adds the section of `command` and those of its subcommands.
fn describe(page: &mut Page, command: &Command, level: usize, shown: &mut Shown) {
    let subcommands = || command.get_subcommands().filter(|sub| !sub.is_hide_set() && sub.get_name() != "help");
    page.heading(level, name(command));
    let about = command.get_long_about().or(command.get_about()).unwrap_or_default().to_string();
    about.split("\n\n").for_each(|paragraph| page.add(sentences(paragraph)));
    page.verbatim(&command.clone().render_usage().to_string());
    page.add(overview("Command", subcommands()));
    // A global flag is described once, with its program.
    let flags: Vec<&Arg> =
        command.get_arguments().filter(|flag| is_listed(flag) && (level == 2 || !flag.is_global_set())).collect();
    add_flags(page, name(command), &flags, shown);
    if let Some(text) = command.get_after_long_help().or(command.get_after_help()) {
        page.verbatim(&text.to_string());
    }
    subcommands().for_each(|sub| describe(page, sub, level + 1, shown));
}

/// What is typed to run `command`.
fn name(command: &Command) -> &str {
    command.get_bin_name().unwrap_or(command.get_name())
}

fn overview<'a>(kind: &str, commands: impl Iterator<Item = &'a Command>) -> String {
    let row = |command: &Command| {
        [link(&code(name(command)), name(command)), sentences(&command.get_about().unwrap_or_default().to_string())]
    };
    table([kind, "Purpose"], &commands.map(row).collect::<Vec<_>>())
}

fn is_listed(flag: &Arg) -> bool {
    !flag.is_hide_set() && !matches!(flag.get_action(), ArgAction::Help | ArgAction::Version)
}

/// Adds a table for each heading of the help. One that an earlier command has too becomes a link.
fn add_flags(page: &mut Page, command: &str, flags: &[&Arg], shown: &mut Shown) {
    let mut headings = vec![None];
    for heading in flags.iter().map(|flag| flag.get_help_heading()) {
        if !headings.contains(&heading) {
            headings.push(heading);
        }
    }
    for heading in headings {
        let mut group: Vec<&Arg> = flags.iter().copied().filter(|flag| flag.get_help_heading() == heading).collect();
        group.sort_by_key(|flag| !flag.is_positional());
        let reach = if group.iter().all(|flag| flag.is_global_set()) { ", for all commands" } else { "" };
        let rows = table(["Argument", "Default", "Meaning"], &group.into_iter().map(row).collect::<Vec<_>>());
        let Some(heading) = heading.map(prose) else {
            page.add(rows);
            continue;
        };
        match shown.entry(rows.clone()).or_insert_with(|| command.to_owned()).as_str() {
            first if first == command => page.add(format!("**{heading}{reach}**\n\n{rows}")),
            first => page.add(format!("**{heading}:** the same flags as for {}.", link(&code(first), first))),
        }
    }
}

fn row(flag: &Arg) -> [String; 3] {
    let help = flag.get_long_help().or(flag.get_help()).unwrap_or_default().to_string();
    let default = DESCRIBED_DEFAULT.captures(&help).map_or_else(|| default(flag), |found| prose(&found[1]));
    let short = flag.get_short().filter(|_| flag.get_long().is_some());
    let spelling = short.map_or_else(|| flag.to_string(), |short| format!("-{short}, {flag}"));
    let variable = flag.get_env().map(|name| code(&name.to_string_lossy())).unwrap_or_default();
    let meaning = DESCRIBED_DEFAULT.replace(&help, "").split("\n\n").map(sentences).collect::<Vec<_>>();
    [lines([code(&spelling), variable]), default, lines(meaning.into_iter().chain([choices(flag)]))]
}

fn default(flag: &Arg) -> String {
    let values = flag.get_default_values().iter().filter(|_| flag.get_action().takes_values());
    // Every address is `[::]`, except on a machine without IPv6. The page must not depend on that.
    values.map(|value| code(&value.to_string_lossy().replace("0.0.0.0:", "[::]:"))).collect::<Vec<_>>().join(", ")
}

/// The values that `flag` takes, if it takes only a few.
fn choices(flag: &Arg) -> String {
    let mut values = flag.get_possible_values();
    values.retain(|value| !value.is_hide_set() && !flag.is_hide_possible_values_set());
    let name = |value: &PossibleValue| code(value.get_name());
    if values.iter().any(|value| value.get_help().is_some()) {
        let help = |value: &PossibleValue| sentences(&value.get_help().unwrap_or_default().to_string());
        lines(values.iter().map(|value| format!("{}: {}", name(value), help(value))))
    } else if values.is_empty() {
        String::new()
    } else {
        format!("One of {}.", values.iter().map(name).collect::<Vec<_>>().join(", "))
    }
}

//! What a person calls this program: `driftkv`, or `kubectl driftkv` with the flags that choose the
//! cluster.
//! Invariant: a command that we suggest can be run as it is printed, and reaches the same cluster.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use driftkv_user_io::shell::quoted as shell;

use crate::args::Connection;

static PLUGIN: OnceLock<String> = OnceLock::new();
/// The flags that name the nodes, each after a space.
static NODES: OnceLock<String> = OnceLock::new();
/// The folder of the credentials that this process shows.
static CREDENTIALS: OnceLock<PathBuf> = OnceLock::new();

/// Makes this process the plugin. The commands that it suggests then begin with `words`.
pub fn become_plugin(words: String) {
    let _ = PLUGIN.set(words);
}

/// Whether this process is the plugin.
pub fn is_plugin() -> bool {
    PLUGIN.get().is_some()
}

/// Makes the commands that this process suggests reach the nodes of `connection`.
pub fn reach(connection: &Connection) {
    let _ = NODES.set(flags(connection));
}

/// Notes where the credentials of this process are from, so that advice can name them.
pub fn use_credentials(folder: &Path) {
    let _ = CREDENTIALS.set(folder.to_owned());
}

/// What [`use_credentials`] has noted.
pub fn credentials() -> Option<&'static Path> {
    CREDENTIALS.get().map(PathBuf::as_path)
}

/// The flag that gives another command the same credentials, after a space. It is empty if there are none.
#[cfg(feature = "dashboard")]
pub fn credentials_flag() -> String {
    flags(&Connection { credentials: credentials().map(Path::to_owned), ..Connection::default() })
}

/// The flags that give another command this `connection`, each after a space.
pub fn flags(connection: &Connection) -> String {
    let Connection { endpoint, admin, data, admin_token_file, credentials } = connection;
    let mut flags = String::new();
    let mut add = |flag: &str, value: &[u8]| {
        let _ = write!(flags, " --{flag} {}", shell(value));
    };
    endpoint.iter().for_each(|address| add("endpoint", address.as_bytes()));
    admin.iter().for_each(|address| add("admin", address.as_bytes()));
    let files = [("data", data), ("admin-token-file", admin_token_file), ("credentials", credentials)];
    for (flag, file) in files {
        file.iter().for_each(|file| add(flag, file.as_os_str().as_encoded_bytes()));
    }
    flags
}

/// The words that begin a command line.
pub fn name() -> &'static str {
    PLUGIN.get().map_or("driftkv", String::as_str)
}

/// The command line of a command for the same cluster. `words` are the command with its arguments.
pub fn command(words: &str) -> String {
    match PLUGIN.get() {
        Some(name) => format!("{name} {words}"),
        None => format!("driftkv {words}{}", NODES.get().map_or("", String::as_str)),
    }
}

/// The flag that takes a causal context. The plugin has another name for it, because --context
/// belongs to kubectl there.
pub fn context_flag() -> String {
    if is_plugin() { format!("--{}", crate::args::CONTEXT_ID) } else { "--context".to_owned() }
}

/// The advice to give when no node answers.
pub fn is_it_up() -> String {
    match PLUGIN.get() {
        Some(_) => format!("Is the cluster up? `{}` shows its pods and why they are not ready.", command("status")),
        None => "Is the cluster up? `driftkv up` starts one here;\n\
                 --endpoint HOST:PORT names another."
            .to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::flags;
    use crate::args::Connection;

    #[test]
    fn suggested_commands_name_the_same_nodes() {
        assert_eq!(flags(&Connection::default()), "");
        let connection = Connection {
            endpoint: vec!["a:1,b:1".to_owned(), "c d".to_owned()],
            admin_token_file: Some("my token".into()),
            ..Connection::default()
        };
        assert_eq!(flags(&connection), " --endpoint a:1,b:1 --endpoint 'c d' --admin-token-file 'my token'");
    }
}

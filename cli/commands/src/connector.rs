//! Makes the `Connector` of a command from its flags and its environment.
//! Not here: the token of a cluster on Kubernetes, which the plugin reads (`kubectl::credentials`), and the
//! credentials in a data directory of `up` (`endpoints`).

use std::path::{Path, PathBuf};

use driftkv_client::{Caller, Connector, Credentials};

use crate::args::Connection;
use crate::error::Failure;
use crate::{input, program};

/// The variable that holds the token if no file is named.
const TOKEN_VARIABLE: &str = "DRIFTKV_ADMIN_TOKEN";
/// The variable that names the folder of credentials if no flag does.
const CREDENTIALS_VARIABLE: &str = "DRIFTKV_CREDENTIALS";
/// A folder of credentials has this file, with the word `true`, while some node of its cluster may speak no TLS.
/// The word decides, because a copy over an older folder deletes no file.
pub const CLEAR_TEXT: &str = "clear-text";
const TOKEN_FILE_BYTES_MAX: usize = 64 << 10;

/// A connector with the admin token and the credentials that the flags name, else the environment.
pub fn connector(connection: &Connection) -> Result<Connector, Failure> {
    let connector = with_admin_token(connection.admin_token_file.as_deref())?;
    let variable = || std::env::var_os(CREDENTIALS_VARIABLE).filter(|folder| !folder.is_empty()).map(PathBuf::from);
    let named = connection.credentials.clone().map(|folder| (folder, "--credentials"));
    let Some((folder, source)) = named.or_else(|| Some((variable()?, CREDENTIALS_VARIABLE))) else {
        return Ok(connector);
    };
    let found = credentials(&folder).map_err(|failure| Failure::usage(format!("{source}: {failure}")))?;
    program::use_credentials(&folder);
    let may_fall_back = std::fs::read(folder.join(CLEAR_TEXT)).is_ok_and(|word| word.trim_ascii() == b"true");
    Ok(connector.with_credentials(if may_fall_back { found.or_clear_text() } else { found }))
}

/// The credentials in `folder`. They never travel in clear text.
pub fn credentials(folder: &Path) -> Result<Credentials, Failure> {
    Credentials::from_folder(folder).map_err(|error| Failure::usage(error.message))
}

/// A connector with the admin token from the first line of `file`, else from the environment, else
/// with none.
fn with_admin_token(file: Option<&Path>) -> Result<Connector, Failure> {
    let (token, source) = match file {
        Some(path) => (admin_token(path)?, "--admin-token-file"),
        None => match std::env::var(TOKEN_VARIABLE) {
            Ok(token) if !token.trim().is_empty() => (token.trim().to_owned(), TOKEN_VARIABLE),
            _ => return Ok(Connector::default()),
        },
    };
    Ok(Connector::default().with_caller(caller(&token, source)?))
}

/// The token in the first line of the file that --admin-token-file names.
pub fn admin_token(path: &Path) -> Result<String, Failure> {
    let text = input::text(path, TOKEN_FILE_BYTES_MAX)?;
    let token = text.lines().map(str::trim).find(|line| !line.is_empty()).unwrap_or_default();
    caller(token, &format!("--admin-token-file {}", path.display())).map(|_| token.to_owned())
}

fn caller(token: &str, source: &str) -> Result<Caller, Failure> {
    Caller::with_token(token).map_err(|error| Failure::usage(format!("{source}: {}", error.message)))
}

//! Makes the `Connector` of a command from its flags and its environment.
//! Not here: the token of a cluster on Kubernetes, which the plugin reads (`kubectl::token`).

use std::path::Path;

use driftkv_client::{Caller, Connector};

use crate::error::Failure;
use crate::input;

/// The variable that holds the token if no file is named.
const TOKEN_VARIABLE: &str = "DRIFTKV_ADMIN_TOKEN";
const TOKEN_FILE_BYTES_MAX: usize = 64 << 10;

/// A connector with the admin token from the first line of `file`, else from the environment, else
/// with none.
pub fn connector(file: Option<&Path>) -> Result<Connector, Failure> {
    let (token, source) = match file {
        Some(path) => {
            let text = input::text(path, TOKEN_FILE_BYTES_MAX)?;
            let first = text.lines().map(str::trim).find(|line| !line.is_empty());
            (first.unwrap_or_default().to_owned(), format!("--admin-token-file {}", path.display()))
        }
        None => match std::env::var(TOKEN_VARIABLE) {
            Ok(token) if !token.trim().is_empty() => (token.trim().to_owned(), TOKEN_VARIABLE.to_owned()),
            _ => return Ok(Connector::default()),
        },
    };
    let caller = Caller::with_token(&token).map_err(|error| Failure::usage(format!("{source}: {}", error.message)))?;
    Ok(Connector::default().with_caller(caller))
}

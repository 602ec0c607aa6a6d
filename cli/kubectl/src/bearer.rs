//! The token that requests show to the API server. It comes from the kubeconfig, a file or a flag.
//! Not here: the token that a plugin returns (`login`).

use driftkv_commands::error::Failure;
use kube::config::AuthInfo;
use serde_json::{Value, json};

use super::error::unusable;

/// Somebody who has only this token. Space around it does not count.
///
/// Errors: no request can carry it. It is a secret, so it is not repeated.
pub fn holder(token: &str) -> Result<AuthInfo, Failure> {
    let token = token.trim();
    if token.is_empty() {
        return Err(Failure::usage("the token for the API server is empty"));
    }
    if token.chars().any(char::is_control) {
        return Err(Failure::usage("the token for the API server has a line break or another control character in it"));
    }
    serde_json::from_value(json!({"token": token})).map_err(unusable)
}

/// Makes the token of `user` one that a request can carry.
///
/// As for kubectl, a token in a file counts more than one in the kubeconfig. The library reads the
/// file again from time to time, but sends all of it. So a file with space around its token is read
/// only here.
pub fn settle(user: &mut AuthInfo) -> Result<(), Failure> {
    let known = serde_json::to_value(&*user).map_err(unusable)?;
    let inline = known.get("token").and_then(Value::as_str);
    let written = user.token_file.as_ref().map(|file| (file, std::fs::read_to_string(file)));
    let (token, is_read_again) = match (written, inline) {
        (Some((_, Ok(written))), _) => {
            let is_bare = written.trim() == written;
            (written, is_bare)
        }
        (_, Some(inline)) => (inline.to_owned(), false),
        (Some((file, Err(error))), None) => return Err(unusable(format!("its tokenFile {file}: {error}"))),
        (None, None) => return Ok(()),
    };
    let holder = holder(&token)?;
    if is_read_again {
        user.token = None;
    } else {
        (user.token, user.token_file) = (holder.token, None);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::Write as _;

    use super::{AuthInfo, Value, holder, json, settle};

    /// The token and the file that are left of these.
    fn settled(token: Option<&str>, file: Option<&str>) -> (Option<String>, Option<String>) {
        let mut user: AuthInfo = serde_json::from_value(json!({"token": token, "tokenFile": file})).unwrap();
        settle(&mut user).unwrap();
        let known = serde_json::to_value(&user).unwrap();
        (known.get("token").and_then(Value::as_str).map(str::to_owned), user.token_file)
    }

    #[test]
    fn a_token_may_end_with_a_line_break_as_editors_and_shells_write_it() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(b"written\r\n").unwrap();
        let path = file.path().to_str();
        let token = |text: &str| Some(text.to_owned());
        assert_eq!(settled(None, path), (token("written"), None));
        assert_eq!(settled(Some("inline"), path), (token("written"), None), "the file counts more");
        assert_eq!(settled(Some("inline\n"), None), (token("inline"), None));
        assert_eq!(settled(Some("inline"), Some("/nowhere/token")), (token("inline"), None));
        assert_eq!(settled(None, None), (None, None));
    }

    #[test]
    fn a_file_with_nothing_but_a_token_is_left_to_be_read_again() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(b"written").unwrap();
        let path = file.path().to_str();
        assert_eq!(settled(Some("inline"), path), (None, path.map(str::to_owned)));
    }

    #[test]
    fn a_token_that_no_request_can_carry_is_refused_and_not_repeated() {
        let refusal = holder("sec\nret").err().unwrap();
        assert!(refusal.message.contains("line break") && !refusal.message.contains("ret"), "{refusal}");
    }
}

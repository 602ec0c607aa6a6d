//! The directory with `keys.json` and the folders `node`, `admin` and `users/NAME`.
//!
//! Invariants: only the owner can read them. Each file is replaced as a whole, and only if it differs, so a
//! cluster can start on a full disk. No file is deleted that we did not write.
//! Order: `keys.json` is written first, so that the next run finishes what a crash has left.

use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;

use driftkv_operator::credentials::{KEYS_FILE, REDIS_URL, RedisEndpoint, database_in};
use driftkv_operator::spec::SecuritySpec;
use driftkv_proto::security::folder::{ACCESS, CA, Files, HOST, PORT, TOKEN};
use driftkv_user_io::file::Target;

use super::state::State;
pub use crate::cluster_file::ADMIN;
use crate::connector::CLEAR_TEXT;
use crate::error::Failure;

/// The folder for `--security-dir`.
pub const NODE: &str = "node";
/// The folder with the credentials of each user.
pub const USERS: &str = "users";
/// The file for `--admin-token-file`. It is in the nodes' folder too, so that only one folder must be copied.
pub const ACCEPTED: &str = "accepted";
/// Keeps the `caGeneration` for the day when `keys.json` is lost.
pub const GENERATION: &str = "ca-generation";
/// Keeps the number of the last step, by which a `keys.json` from an old backup is recognised.
pub const STEP: &str = "step";
/// It marks a user's folder as ours, so it is written first and deleted last.
const USERNAME: &str = "username";

/// Whether credentials were ever stored in `directory`.
pub fn is_used(directory: &Path) -> bool {
    [directory.join(KEYS_FILE), directory.join(GENERATION), directory.join(NODE).join(ACCESS)]
        .iter()
        .any(|file| file.exists())
}

/// The state in `directory`. `None`: it never had one, or `spec` gives up the one that is lost.
///
/// Errors: the state is lost or damaged, or it is that of another cluster than `cluster`.
pub fn load(directory: &Path, cluster: &str, spec: &SecuritySpec) -> Result<Option<State>, Failure> {
    let path = directory.join(KEYS_FILE);
    let what = match fs::read(&path).map(|bytes| serde_json::from_slice::<State>(&bytes)) {
        Ok(Ok(state)) if state.cluster == cluster && noted(directory, STEP).is_some_and(|step| step > state.step) => {
            let message = format!("{} is older than the folders beside it", path.display());
            return Err(Failure::failed(message).hint(format!(
                "Nothing was changed, and running nodes keep their keys. Put back the newest backup of that file.\n\
                 If there is none, delete {} to go on with this one. Any CA or token that is newer than it\n\
                 is then made anew, and requests fail until all nodes and applications have the new files.",
                directory.join(STEP).display()
            )));
        }
        Ok(Ok(state)) if state.cluster == cluster => return Ok(Some(state)),
        Ok(Ok(state)) => {
            let message = format!(
                "{} has the credentials of {}, and the manifest is of {cluster}",
                path.display(),
                state.cluster
            );
            return Err(Failure::usage(message).hint("Each cluster needs a directory of its own. Nothing was changed."));
        }
        // The message of the error may quote a secret.
        Ok(Err(error)) => {
            format!("is damaged, or of a later release (line {}, column {})", error.line(), error.column())
        }
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(Failure::io(&path, &error)),
        Err(_) if is_used(directory) => "is missing".to_owned(),
        Err(_) => return Ok(None),
    };
    let way = match noted(directory, GENERATION) {
        Some(noted) if spec.ca_generation > noted => return Ok(None),
        Some(noted) => format!("set `caGeneration: {}` under `security`", noted.saturating_add(1)),
        None => format!("move {KEYS_FILE}, {GENERATION}, {STEP}, {NODE}, {ADMIN} and {USERS} out of that directory"),
    };
    Err(Failure::failed(format!("{} {what}", path.display())).hint(format!(
        "Nothing was changed, and running nodes keep their keys. Put that file back from its newest backup.\n\
         If it is lost for good, {way}. That makes a new CA and new tokens,\n\
         and requests fail until all nodes and applications have them."
    )))
}

fn noted(directory: &Path, file: &str) -> Option<u32> {
    fs::read_to_string(directory.join(file)).ok()?.trim().parse().ok()
}

/// The host and port in the folder of any user, which outlast a lost `keys.json`.
pub fn address(directory: &Path) -> Option<(String, u16)> {
    fs::read_dir(directory.join(USERS)).ok()?.flatten().find_map(|user| {
        let files = Files::read(&user.path(), &[HOST, PORT]).ok()?;
        Some((files.get(HOST)?.trim().to_owned(), files.get(PORT)?.trim().parse().ok()?))
    })
}

/// Stores `state` and its folders. Returns the folders that have changed, such as `users/app`.
pub fn save(
    directory: &Path,
    state: &State,
    spec: &SecuritySpec,
    redis: RedisEndpoint<'_>,
) -> Result<Vec<String>, Failure> {
    let text = serde_json::to_string_pretty(state).map_err(|error| Failure::failed(error.to_string()))?;
    // Order: credentials that replace lost ones count their steps anew, and must not look older than these.
    if noted(directory, STEP).is_some_and(|step| step > state.step) {
        remove(&directory.join(STEP))?;
    }
    write(&directory.join(KEYS_FILE), &(text + "\n"))?;
    write(&directory.join(STEP), &format!("{}\n", state.step))?;
    write(&directory.join(GENERATION), &format!("{}\n", state.keys.ca_generation().max(spec.ca_generation)))?;

    let mut node = state.keys.node_files();
    node.0.insert(ACCEPTED.to_owned(), state.accepted());
    let mut admin =
        Files::from([(CA, state.keys.ca_pem()), (TOKEN, state.admin_token.clone()), (ACCEPTED, state.accepted())]);
    if state.may_be_open || directory.join(ADMIN).join(CLEAR_TEXT).exists() {
        admin.0.insert(CLEAR_TEXT.to_owned(), format!("{}\n", state.may_be_open));
    }
    let mut users = state.keys.user_files(&state.host, state.port);
    for (user, files) in &mut users {
        let before = Files::read(&directory.join(USERS).join(user), &[REDIS_URL]).unwrap_or_default();
        let url =
            state.keys.redis_url(user, &state.host, redis, before.get(REDIS_URL).and_then(database_in).as_slice());
        files.0.extend(url.map(|url| (REDIS_URL.to_owned(), url)));
    }
    let mut folders = vec![(NODE.to_owned(), &node), (ADMIN.to_owned(), &admin)];
    folders.extend(users.iter().map(|(name, files)| (format!("{USERS}/{name}"), files)));
    let mut changed = Vec::new();
    for (name, files) in folders {
        let folder = directory.join(&name);
        let has_changed = write_folder(&folder, files)?;
        // A URL that stayed behind would keep an old token.
        let lacks_url = files.get(USERNAME).is_some() && files.get(REDIS_URL).is_none();
        if (lacks_url && remove(&folder.join(REDIS_URL))?) || has_changed {
            changed.push(name);
        }
    }
    for entry in fs::read_dir(directory.join(USERS)).into_iter().flatten().flatten() {
        let (name, folder) = (entry.file_name().to_string_lossy().into_owned(), entry.path());
        let is_ours = !folder.is_symlink() && fs::read(folder.join(USERNAME)).is_ok_and(|of| of == name.as_bytes());
        if is_ours && !users.contains_key(&name) {
            for file in [TOKEN, REDIS_URL, CA, HOST, PORT, "type", USERNAME] {
                remove(&folder.join(file))?;
            }
            // The folder stays if somebody has put other files there.
            let _ = fs::remove_dir(&folder);
        }
    }
    Ok(changed)
}

/// Makes a directory and its parents for their owner alone, unless they exist.
pub fn make(path: &Path) -> Result<(), Failure> {
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(|error| Failure::io(path, &error))
}

pub(super) fn write_folder(folder: &Path, files: &Files) -> Result<bool, Failure> {
    make(folder)?;
    keep_private(folder);
    let mut has_changed = false;
    for (name, text) in files.0.get_key_value(USERNAME).into_iter().chain(&files.0) {
        has_changed |= write(&folder.join(name), text)?;
    }
    Ok(has_changed)
}

/// Returns whether the file had another content.
fn write(path: &Path, text: &str) -> Result<bool, Failure> {
    keep_private(path);
    if fs::read(path).is_ok_and(|old| old == text.as_bytes()) {
        return Ok(false);
    }
    let replace = || -> io::Result<()> {
        let mut target = Target::open(path, 0o600)?;
        target.write_all(text.as_bytes())?;
        target.finish()
    };
    replace().map(|()| true).map_err(|error| Failure::io(path, &error))
}

/// Takes away the rights that a copy or a restore may have given to others. Some file systems have no permissions.
fn keep_private(path: &Path) {
    if let Some(mode) = fs::metadata(path).ok().map(|found| found.permissions().mode()).filter(|mode| mode & 0o077 != 0)
    {
        let _ = fs::set_permissions(path, Permissions::from_mode(mode & 0o700));
    }
}

/// Returns whether there was such a file.
pub(super) fn remove(path: &Path) -> Result<bool, Failure> {
    match fs::remove_file(path) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(Failure::io(path, &error)),
    }
}

//! The files of the page, which are part of the program.
//! A development build reads them from the folder in `DRIFTKV_DASHBOARD_PAGE` instead, if that is set.

use std::path::Path;

use bytes::Bytes;

/// Each file with its path in URLs. `build.rs` lists them.
const FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// The media type and the content of the file at `path`.
pub fn find(path: &str) -> Option<(&'static str, Bytes)> {
    let path = if path == "/" { "/index.html" } else { path };
    let kind = match path.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "woff2" => "font/woff2",
        _ => return None,
    };
    let content = match std::env::var_os("DRIFTKV_DASHBOARD_PAGE").filter(|_| cfg!(debug_assertions)) {
        Some(folder) => read(Path::new(&folder), path)?,
        None => Bytes::from_static(FILES.iter().find(|(known, _)| *known == path)?.1),
    };
    Some((kind, content))
}

/// Reads a file inside `folder`, and none outside of it.
fn read(folder: &Path, path: &str) -> Option<Bytes> {
    let inside =
        path.strip_prefix('/').filter(|it| it.split('/').all(|part| !part.is_empty() && !part.starts_with('.')))?;
    std::fs::read(folder.join(inside)).ok().map(Bytes::from)
}

#[test]
fn no_path_leads_out_of_the_folder() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("page");
    assert!(read(&folder, "/api.d.ts").is_some());
    assert_eq!(read(&folder, "/../Cargo.toml"), None);
    assert_eq!(read(&folder, concat!("/", env!("CARGO_MANIFEST_DIR"), "/Cargo.toml")), None);
}

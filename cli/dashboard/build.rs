//! Lists the files of the page, so that the program embeds each of them.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=page");
    let mut lines = Vec::new();
    list(Path::new("page"), "", &mut lines)?;
    lines.sort();
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default());
    fs::write(out.join("files.rs"), format!("&[\n{}]\n", lines.concat()))
}

/// Adds an element for each file below `folder`, which has the path `above` in URLs.
fn list(folder: &Path, above: &str, lines: &mut Vec<String>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = format!("{above}/{name}");
        if name.starts_with('.') || name == "node_modules" || name.ends_with(".ts") {
            continue;
        }
        if entry.path().is_dir() {
            list(&entry.path(), &path, lines)?;
        } else {
            lines.push(format!(
                "({path:?}, include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/page\", {path:?}))),\n"
            ));
        }
    }
    Ok(())
}

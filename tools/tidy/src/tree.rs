//! Reads the repository's files, skipping build output, version control and data directories. It
//! does not use git, so the tests also run from a plain copy of the sources.

use std::fs;
use std::io;
use std::path::Path;

/// One file of the repository.
#[derive(Debug, Clone)]
pub struct SourceFile {
    /// The `/`-separated path from the repository root.
    pub path: String,
    /// The contents; `None` for binary files and file types that no rule reads.
    pub text: Option<String>,
}

impl SourceFile {
    /// Creates a text file, for test samples.
    #[must_use]
    pub fn new(path: &str, text: &str) -> Self {
        Self {
            path: path.to_owned(),
            text: Some(text.to_owned()),
        }
    }

    /// The text when the file name ends with one of `endings`.
    #[must_use]
    pub fn text_of(&self, endings: &[&str]) -> Option<&str> {
        let wanted = endings.iter().any(|ending| self.path.ends_with(ending));
        if wanted { self.text.as_deref() } else { None }
    }
}

/// The file types whose contents are read. Of other files, only those of the packaging are read.
pub const TEXT_ENDINGS: &[&str] = &[
    ".rs", ".md", ".toml", ".sh", ".py", ".go", ".js", ".ts", ".tsx", ".css", ".html", ".txt",
    "Makefile", ".mk", ".ci/run",
];

/// The bundled web UI. It contains other projects' code, so the rules read its sources instead.
const GENERATED_FOLDER: &str = "crates/management/assets/";

/// Folders that are skipped at any depth.
const SKIPPED_FOLDERS: &[&str] = &[
    ".git",
    "target",
    "tanda-data",
    "node_modules",
    "__pycache__",
];

/// Reads every file below `root`, ordered by path.
///
/// # Errors
/// The first folder or file that cannot be read.
pub fn read(root: &Path) -> io::Result<Vec<SourceFile>> {
    let mut files = Vec::new();
    read_folder(root, "", &mut files)?;
    files.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(files)
}

fn read_folder(folder: &Path, prefix: &str, files: &mut Vec<SourceFile>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = format!("{prefix}{name}");
        let kind = entry.file_type()?;
        if kind.is_dir() {
            if !is_skipped(&name, &entry.path()) {
                read_folder(&entry.path(), &format!("{path}/"), files)?;
            }
        } else if kind.is_file() {
            let text = if is_text(&path) && !path.starts_with(GENERATED_FOLDER) {
                String::from_utf8(fs::read(entry.path())?).ok()
            } else {
                None
            };
            files.push(SourceFile { path, text });
        }
    }
    Ok(())
}

fn is_text(path: &str) -> bool {
    let mut endings = TEXT_ENDINGS.iter().chain(&[".yaml", "Dockerfile"]);
    path.starts_with("packaging/") || endings.any(|ending| path.ends_with(ending))
}

/// Cargo marks its output directory with `CACHEDIR.TAG`, whatever `CARGO_TARGET_DIR` names it.
fn is_skipped(name: &str, folder: &Path) -> bool {
    let hidden = name.starts_with('.') && name != ".ci";
    hidden || SKIPPED_FOLDERS.contains(&name) || folder.join("CACHEDIR.TAG").exists()
}

/// Resolves `relative` against the folder of `from`; `None` when it leaves the repository.
#[must_use]
pub fn resolve(from: &str, relative: &str) -> Option<String> {
    let folder = from.rsplit_once('/').map_or("", |(folder, _)| folder);
    let mut parts: Vec<&str> = folder.split('/').filter(|part| !part.is_empty()).collect();
    for part in relative.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop()?;
            }
            name => parts.push(name),
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolve_follows_dots_and_refuses_to_leave() {
        assert_eq!(
            resolve("docs/adr/README.md", "../README.md").as_deref(),
            Some("docs/README.md")
        );
        assert_eq!(resolve("README.md", "./docs/").as_deref(), Some("docs"));
        assert_eq!(resolve("docs/README.md", "../../x"), None);
    }

    #[test]
    fn read_finds_this_file_and_no_build_output() {
        let files = read(Path::new(env!("CARGO_MANIFEST_DIR"))).unwrap();
        let this = files
            .iter()
            .find(|file| file.path == "src/tree.rs")
            .unwrap();
        assert!(
            this.text_of(&[".rs"])
                .unwrap()
                .contains("fn read_finds_this_file")
        );
        assert_eq!(this.text_of(&[".md"]), None);
        assert!(files.iter().all(|file| !file.path.starts_with("target/")));
    }
}

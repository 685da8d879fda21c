//! Runs and parses `cargo metadata` (format version 1) and `cargo tree`.

use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

/// One crate of the workspace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Package {
    /// Name as in its manifest, `tanda-engine`.
    pub name: String,
    /// Folder from the root of the repository, `crates/engine`.
    pub folder: String,
    /// Names of its direct normal and build dependencies: not those of tests.
    pub normal: Vec<String>,
    /// Source files that cargo compiles as the root of a target, from the root of the repository.
    pub roots: Vec<String>,
}

/// An error from running cargo or parsing its output.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Cargo could not be started, or failed with this message.
    #[error("cargo failed: {text}", text = .0)]
    Cargo(String),
    /// The output lacks this field.
    #[error("cargo metadata has no valid `{field}`", field = .0)]
    Shape(&'static str),
    /// The output is not valid JSON.
    #[error("cargo metadata is not valid JSON: {error}", error = .0)]
    Json(serde_json::Error),
}

/// Lists the crates of the workspace at `root`.
///
/// # Errors
/// Fails if cargo fails or its output is not format version 1.
pub fn packages(root: &Path) -> Result<Vec<Package>, Error> {
    let args = ["metadata", "--format-version", "1", "--no-deps"];
    parse_metadata(&cargo(root, &args)?)
}

/// Lists `package` and its transitive normal dependencies.
///
/// Uses `cargo tree` because the graph of `cargo metadata` unifies features across the workspace,
/// and so shows dependencies that `package` does not have.
///
/// # Errors
/// Fails if cargo fails.
pub fn closure(root: &Path, package: &str) -> Result<Vec<String>, Error> {
    let args = [
        "tree", "-p", package, "-e", "normal", "--prefix", "none", "--locked",
    ];
    // `raft` links `rand` for election timeouts, which `tanda-consensus` overwrites (ADR 3).
    let has_raft = parse_tree(&cargo(root, &args)?).contains(&"raft".to_owned());
    let pruned: &[&str] = if has_raft { &["--prune", "raft"] } else { &[] };
    let args = [&args, pruned].concat();
    Ok(parse_tree(&cargo(root, &args)?))
}

/// Lists the packages that have features in a build of `selection`, each with those features.
///
/// # Errors
/// Fails if cargo fails.
pub fn features(root: &Path, selection: &[&str]) -> Result<BTreeSet<String>, Error> {
    let args = ["tree", "--locked", "--prefix=none", "--format={p} [{f}]"];
    let tree = cargo(root, &[&args, selection].concat())?;
    let lines = tree.lines().map(|line| line.trim_end_matches(" (*)"));
    let with_features = lines.filter(|line| !line.is_empty() && !line.ends_with("[]"));
    Ok(with_features.map(String::from).collect())
}

fn cargo(root: &Path, args: &[&str]) -> Result<String, Error> {
    let program = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(program)
        .args(args)
        .current_dir(root)
        .output()
        .map_err(|error| Error::Cargo(error.to_string()))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(Error::Cargo(
            String::from_utf8_lossy(&output.stderr).into_owned(),
        ))
    }
}

/// Parses the output of `cargo metadata --format-version 1 --no-deps`.
///
/// # Errors
/// Fails if the JSON is invalid or a field is missing.
pub fn parse_metadata(json: &str) -> Result<Vec<Package>, Error> {
    let value: Value = serde_json::from_str(json).map_err(Error::Json)?;
    let root = text(&value, "workspace_root")?;
    list(&value, "packages")?
        .iter()
        .map(|package| parse_package(package, root))
        .collect()
}

fn parse_package(package: &Value, root: &str) -> Result<Package, Error> {
    let manifest = below(root, text(package, "manifest_path")?);
    let folder = manifest
        .rsplit_once('/')
        .map_or("", |(folder, _)| folder)
        .to_owned();
    let mut normal = Vec::new();
    for dependency in list(package, "dependencies")? {
        if dependency.get("kind").is_some_and(|kind| kind != "dev") {
            normal.push(text(dependency, "name")?.to_owned());
        }
    }
    let mut roots = Vec::new();
    for target in list(package, "targets")? {
        roots.push(below(root, text(target, "src_path")?));
    }
    Ok(Package {
        name: text(package, "name")?.to_owned(),
        folder,
        normal,
        roots,
    })
}

/// Each line of `cargo tree --prefix none` is `name vX.Y.Z (...)`; names may repeat.
fn parse_tree(text: &str) -> Vec<String> {
    let mut names: Vec<String> = text
        .lines()
        .filter_map(|line| line.split_whitespace().next())
        .map(String::from)
        .collect();
    names.sort();
    names.dedup();
    names
}

fn below(root: &str, path: &str) -> String {
    let path = path.replace('\\', "/");
    let root = root.replace('\\', "/");
    path.strip_prefix(&root)
        .unwrap_or(&path)
        .trim_start_matches('/')
        .to_owned()
}

fn text<'v>(value: &'v Value, field: &'static str) -> Result<&'v str, Error> {
    value
        .get(field)
        .and_then(Value::as_str)
        .ok_or(Error::Shape(field))
}

fn list<'v>(value: &'v Value, field: &'static str) -> Result<&'v Vec<Value>, Error> {
    value
        .get(field)
        .and_then(Value::as_array)
        .ok_or(Error::Shape(field))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: &str = r#"{"workspace_root": "/w", "packages": [{
        "name": "tanda-engine", "manifest_path": "/w/crates/engine/Cargo.toml",
        "dependencies": [{"name": "bytes", "kind": null}, {"name": "proptest", "kind": "dev"}],
        "targets": [{"src_path": "/w/crates/engine/src/lib.rs"}]}]}"#;

    #[test]
    fn metadata_keeps_normal_dependencies_only() {
        let packages = parse_metadata(SAMPLE).unwrap();
        let expected = Package {
            name: "tanda-engine".into(),
            folder: "crates/engine".into(),
            normal: vec!["bytes".into()],
            roots: vec!["crates/engine/src/lib.rs".into()],
        };
        assert_eq!(packages, [expected]);
    }

    #[test]
    fn metadata_of_another_shape_is_an_error_and_not_an_empty_workspace() {
        assert!(matches!(
            parse_metadata("{}"),
            Err(Error::Shape("workspace_root"))
        ));
        assert!(matches!(parse_metadata("["), Err(Error::Json(_))));
    }

    #[test]
    fn tree_gives_each_name_once() {
        let tree = "tanda-wal v0.1.0 (/w/crates/wal)\nbytes v1.12.2\n\nbytes v1.12.2 (*)\n";
        assert_eq!(parse_tree(tree), ["bytes", "tanda-wal"]);
    }
}

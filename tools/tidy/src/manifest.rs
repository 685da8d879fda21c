//! Checks that every crate inherits the workspace lints and says whether it is internal, and that
//! the crates below `server` share one `clippy.toml` that includes the root's settings.

use crate::Finding;
use crate::layers::is_deterministic;
use crate::tree::{SourceFile, resolve};
use crate::workspace::Package;

/// The crates that users may depend on or install, as `docs/reference/sdks.md` lists them.
const PUBLIC: &[&str] = &["tanda-cli", "tanda-client", "tanda-server"];
const DETERMINISTIC_CLIPPY: &str = "crates/clippy-deterministic.toml";
const INTERNAL_NOTICE: &str = "Internal: no stable API.";

/// A crate's description says that it is internal, unless the crate is public.
#[must_use]
pub fn internal_notices(packages: &[Package], files: &[SourceFile]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for package in packages {
        let path = format!("{}/Cargo.toml", package.folder);
        let mut lines = text_at(files, &path).unwrap_or_default().lines();
        let has_notice =
            lines.any(|line| line.starts_with("description") && line.contains(INTERNAL_NOTICE));
        let what = match (PUBLIC.contains(&package.name.as_str()), has_notice) {
            (true, true) => format!("is public; remove `{INTERNAL_NOTICE}` from its description"),
            (false, false) => format!("is internal; add `{INTERNAL_NOTICE}` to its description"),
            (true, false) | (false, true) => continue,
        };
        findings.push(Finding::whole(&path, what));
    }
    findings
}

/// Every crate's manifest has `[lints] workspace = true`.
#[must_use]
pub fn inherits_lints(packages: &[Package], files: &[SourceFile]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for package in packages {
        let path = format!("{}/Cargo.toml", package.folder);
        let text = text_at(files, &path).unwrap_or_default();
        let section = text
            .lines()
            .skip_while(|line| line.trim() != "[lints]")
            .skip(1);
        let mut lines = section.take_while(|line| !line.starts_with('['));
        if !lines.any(|line| line.replace(' ', "") == "workspace=true") {
            findings.push(Finding::whole(
                &path,
                "does not inherit the lints: [lints] workspace",
            ));
        }
    }
    findings
}

/// The `clippy.toml` of each deterministic crate is a link to one file, which repeats the root's
/// settings. `link_at` returns the target of a symbolic link.
#[must_use]
pub fn clippy_settings(
    packages: &[Package],
    files: &[SourceFile],
    link_at: impl Fn(&str) -> Option<String>,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let root = text_at(files, "clippy.toml").unwrap_or_default();
    let shared = text_at(files, DETERMINISTIC_CLIPPY).unwrap_or_default();
    for setting in root.lines().filter(|line| !line.starts_with('#')) {
        if setting.contains('=') && !shared.lines().any(|line| line == setting) {
            let what = format!("does not repeat `{setting}`");
            findings.push(Finding::whole(DETERMINISTIC_CLIPPY, what));
        }
    }
    for package in packages.iter().filter(|it| is_deterministic(&it.name)) {
        let path = format!("{}/clippy.toml", package.folder);
        let target = link_at(&path).and_then(|link| resolve(&path, &link));
        if target.as_deref() != Some(DETERMINISTIC_CLIPPY) {
            let what = format!("must be a symbolic link to {DETERMINISTIC_CLIPPY}");
            findings.push(Finding::whole(&path, what));
        }
    }
    findings
}

fn text_at<'f>(files: &'f [SourceFile], path: &str) -> Option<&'f str> {
    files.iter().find(|file| file.path == path)?.text.as_deref()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packages() -> Vec<Package> {
        let package = |name: &str| Package {
            name: name.into(),
            folder: name.replace("tanda-", "crates/"),
            normal: Vec::new(),
            roots: Vec::new(),
        };
        vec![package("tanda-client"), package("tanda-wal")]
    }

    #[test]
    fn a_missing_or_misplaced_internal_notice_is_found() {
        let (client, wal) = ("crates/client/Cargo.toml", "crates/wal/Cargo.toml");
        for (notice, wrong) in [("", wal), (INTERNAL_NOTICE, client)] {
            let text = format!("description = \"A crate. {notice}\"\n");
            let files = [client, wal].map(|path| SourceFile::new(path, &text));
            let findings = internal_notices(&packages(), &files);
            assert_eq!(findings.len(), 1);
            assert_eq!(findings[0].path, wrong);
        }
    }

    #[test]
    fn a_crate_without_lints_is_found() {
        let files = [
            SourceFile::new("crates/client/Cargo.toml", "[lints]\nworkspace = true\n"),
            SourceFile::new(
                "crates/wal/Cargo.toml",
                "[lints]\n\n[features]\nworkspace = true\n",
            ),
        ];
        let findings = inherits_lints(&packages(), &files);
        assert_eq!(findings.len(), 1);
        assert_eq!(findings[0].path, "crates/wal/Cargo.toml");
    }

    #[test]
    fn clippy_settings_that_are_missing_or_differ_are_found() {
        let check = |shared: &str, link: Option<&str>| {
            let files = [
                SourceFile::new("clippy.toml", "# root\nlines = 70\n"),
                SourceFile::new(DETERMINISTIC_CLIPPY, shared),
            ];
            clippy_settings(&packages(), &files, |_| link.map(str::to_owned))
        };
        let good = "lines = 70\nmethods = []\n";
        let link = Some("../clippy-deterministic.toml");
        assert_eq!(check(good, link), []);
        let weaker = check("lines = 90\nmethods = []\n", link);
        assert!(weaker[0].what.contains("does not repeat `lines = 70`"));
        for wrong in [None, Some("../../clippy.toml")] {
            assert!(check(good, wrong)[0].what.contains("symbolic link"));
        }
    }
}

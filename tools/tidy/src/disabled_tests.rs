//! Finds tests that never run, because the manifest of their library has `test = false` or
//! `doctest = false`.

use crate::Finding;
use crate::modules::declared;
use crate::tree::SourceFile;
use crate::workspace::Package;
use std::collections::BTreeSet;

/// The languages of code blocks that are not doctests.
const OTHER_LANGUAGES: &[&str] = &["text", "console", "json", "lua", "sh", "toml"];

/// No library has a unit test or a doctest that its manifest disables. A file may have unit tests
/// if a test target includes it with `#[path]`.
#[must_use]
pub fn in_libraries(packages: &[Package], files: &[SourceFile]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for package in packages {
        let below = |prefix: &str, ending: &'static str| {
            let prefix = format!("{}/{prefix}", package.folder);
            let files = files.iter().filter(move |it| it.path.starts_with(&prefix));
            files.filter_map(move |it| Some((it.path.as_str(), it.text_of(&[ending])?)))
        };
        let manifest = below("Cargo.toml", ".toml").next();
        let manifest = manifest.and_then(|(_, text)| text.parse::<toml::Table>().ok());
        let lib = manifest.as_ref().and_then(|it| it.get("lib"));
        let is_disabled = |key| lib.and_then(|it| it.get(key)?.as_bool()) == Some(false);
        let included: BTreeSet<String> = below("tests/", ".rs")
            .flat_map(|(path, text)| declared(path, text, false))
            .collect();
        for (path, text) in below("src/", ".rs") {
            if is_disabled("test") && !included.contains(path) {
                let what = "this test never runs, because the library has `test = false`; \
                            move it to the crate's test target";
                findings.extend(unit_tests(text).map(|line| Finding::at(path, line, what)));
            }
            if is_disabled("doctest") {
                let what = "this doctest never runs, because the library has `doctest = false`; \
                            remove that setting, or fence the block as `text`";
                findings.extend(doctests(text).map(|line| Finding::at(path, line, what)));
            }
        }
    }
    findings
}

/// The line numbers of the test attributes.
fn unit_tests(text: &str) -> impl Iterator<Item = usize> {
    let lines = text.lines().map(str::trim_start).zip(1..);
    lines
        .filter(|(line, _)| line.starts_with("#[test]") || line.starts_with("#[tokio::test"))
        .map(|(_, number)| number)
}

/// The line numbers at which fenced or indented blocks of Rust start in doc comments.
fn doctests(text: &str) -> impl Iterator<Item = usize> {
    let mut is_fenced = false;
    let mut follows_text = false;
    text.lines().zip(1..).filter_map(move |(line, number)| {
        let line = line.trim_start();
        let doc = line
            .strip_prefix("///")
            .or_else(|| line.strip_prefix("//!"));
        let doc = doc.unwrap_or_default();
        let is_doctest = if let Some(language) = doc.trim().strip_prefix("```") {
            is_fenced = !is_fenced;
            is_fenced && !OTHER_LANGUAGES.contains(&language)
        } else {
            !is_fenced && !follows_text && doc.starts_with("     ")
        };
        follows_text = !doc.is_empty();
        is_doctest.then_some(number)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_that_its_manifest_disables_is_found() {
        let packages = [Package {
            name: "tanda-x".into(),
            folder: "x".into(),
            normal: Vec::new(),
            roots: Vec::new(),
        }];
        let docs = "//! ```text\n//!\n//!      a\n//! ```\
                    \n/// ```\n/// f();\n/// ```\n///\n///     f();\n/// ```no_run\n/// ```\n";
        let found = |manifest: &str| {
            let files = [
                SourceFile::new("x/Cargo.toml", manifest),
                SourceFile::new("x/src/lib.rs", docs),
                SourceFile::new("x/src/a.rs", "mod tests {\n    #[test]\n"),
                SourceFile::new("x/src/b.rs", "#[test]\n"),
                SourceFile::new("x/tests/main.rs", "#[path = \"../src/b.rs\"]\nmod b;\n"),
            ];
            let findings = in_libraries(&packages, &files).into_iter();
            Vec::from_iter(findings.map(|it| format!("{}:{}", it.path, it.line)))
        };
        assert_eq!(found("[[bin]]\ntest = false\n"), [""; 0]);
        assert_eq!(found("[lib]\ntest = false\n"), ["x/src/a.rs:2"]);
        assert_eq!(
            found("[lib]\ndoctest = false\n"),
            ["x/src/lib.rs:5", "x/src/lib.rs:9", "x/src/lib.rs:10"]
        );
    }
}

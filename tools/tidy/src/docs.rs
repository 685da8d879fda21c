//! Checks relative links, cited tests and the ADR index in documents. Web links are not checked.

use crate::Finding;
use crate::tree::{SourceFile, resolve};
use std::collections::BTreeSet;

const ADR_FOLDER: &str = "docs/development/adr/";

/// Every relative link of a Markdown file leads to a file, folder or heading of the repository.
#[must_use]
pub fn broken_links(files: &[SourceFile]) -> Vec<Finding> {
    let known = link_targets(files);
    let mut findings = Vec::new();
    for file in files {
        let Some(text) = file.text_of(&[".md"]) else {
            continue;
        };
        for (index, target) in links(text) {
            let is_address = target.contains("://") || target.starts_with("mailto:");
            if is_address {
                continue;
            }
            let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
            let path = match path {
                "" => Some(file.path.clone()),
                path => resolve(&file.path, path),
            };
            let exists = |path: String| match anchor {
                "" => known.contains(&path),
                anchor => known.contains(&format!("{path}#{anchor}")),
            };
            if !path.is_some_and(exists) {
                let what = format!("the link `{target}` is broken");
                findings.push(Finding::at(&file.path, index + 1, what));
            }
        }
    }
    findings
}

/// Every file and folder, and each heading as `path#anchor`.
pub(crate) fn link_targets(files: &[SourceFile]) -> BTreeSet<String> {
    let mut known = BTreeSet::from([String::new()]);
    for file in files {
        known.insert(file.path.clone());
        let folders = file
            .path
            .match_indices('/')
            .filter_map(|(end, _)| file.path.get(..end));
        known.extend(folders.map(String::from));
        let lines = prose(file.text_of(&[".md"]).unwrap_or_default());
        let anchors = lines.filter_map(|(_, line)| anchor(line));
        known.extend(anchors.map(|anchor| format!("{}#{anchor}", file.path)));
    }
    known
}

/// The anchor that GitHub gives a line, if it is a heading.
pub(crate) fn anchor(line: &str) -> Option<String> {
    let title = line.strip_prefix('#')?.trim_start_matches('#').trim();
    let mut anchor = title.to_lowercase().replace(' ', "-");
    anchor.retain(|c| c.is_alphanumeric() || ['-', '_'].contains(&c));
    Some(anchor)
}

/// The lines outside fenced code, each with its index.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut in_fence = false;
    text.lines().enumerate().filter(move |(_, line)| {
        in_fence ^= line.trim_start().starts_with("```");
        !in_fence
    })
}

/// Targets of `](target)` outside fenced code, each with the index of its line.
fn links(text: &str) -> Vec<(usize, &str)> {
    let mut found = Vec::new();
    for (index, line) in prose(text) {
        // Code such as Go's `Define[Args](name)` is no link.
        let outside_code = line.split('`').step_by(2);
        let targets = outside_code
            .flat_map(|it| it.split("](").skip(1))
            .filter_map(|rest| rest.split(')').next());
        found.extend(targets.map(|target| (index, target)));
    }
    found
}

/// Every code span in the last column of the page's tables names a file, folder or function.
#[must_use]
pub fn missing_tests(path: &str, page: &str, files: &[SourceFile]) -> Vec<Finding> {
    let exists = |name: &str| {
        let (file_name, folder) = (format!("/{name}."), format!("/{name}/"));
        let function = format!("fn {name}(");
        let mut paths = files.iter().map(|file| format!("/{}.", file.path));
        let mut sources = files.iter().filter_map(|file| file.text_of(&[".rs"]));
        paths.any(|path| path.contains(&file_name) || path.contains(&folder))
            || sources.any(|text| text.contains(&function))
    };
    let mut findings = Vec::new();
    for (index, line) in prose(page) {
        let cell = line.rsplit('|').nth(1).unwrap_or_default();
        for name in cell.split('`').skip(1).step_by(2) {
            if !exists(name.trim_end_matches('/')) {
                findings.push(Finding::at(
                    path,
                    index + 1,
                    format!("there is no test `{name}`"),
                ));
            }
        }
    }
    findings
}

/// Every ADR is listed in `docs/development/adr/README.md` and has a unique number.
#[must_use]
pub fn adr_index(files: &[SourceFile]) -> Vec<Finding> {
    let index_path = format!("{ADR_FOLDER}README.md");
    let index = files.iter().find(|file| file.path == index_path);
    let index = index
        .and_then(|file| file.text.as_deref())
        .unwrap_or_default();
    let mut findings = Vec::new();
    let mut numbers = BTreeSet::new();
    for file in files {
        let Some(name) = file.path.strip_prefix(ADR_FOLDER) else {
            continue;
        };
        if name == "README.md" {
            continue;
        }
        let number = name.split('-').next().unwrap_or_default();
        if number.len() != 4 || !number.bytes().all(|byte| byte.is_ascii_digit()) {
            findings.push(Finding::whole(
                &file.path,
                "name it `NNNN-what-was-decided.md`",
            ));
        } else if !numbers.insert(number) {
            findings.push(Finding::whole(
                &file.path,
                format!("the number {number} is taken"),
            ));
        }
        if !links(index).iter().any(|(_, target)| *target == name) {
            findings.push(Finding::whole(
                &file.path,
                format!("{index_path} does not link to it"),
            ));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broken_links_are_found() {
        let text = "[a](adr/0001-x.md#why) [b](adr) [c](https://example.org/x) [d](#here)\n\
                    ```\n[in code](nowhere.md)\n```\n[gone](gone.md)\n## `Here`\n";
        let files = [
            SourceFile::new("docs/README.md", text),
            SourceFile::new("docs/adr/0001-x.md", "# Why?"),
        ];
        let findings = broken_links(&files);
        assert_eq!(findings.len(), 1);
        assert_eq!(
            (findings[0].line, findings[0].path.as_str()),
            (5, "docs/README.md")
        );
    }

    #[test]
    fn a_link_to_a_missing_heading_is_found() {
        let text = "# Two words\n[a](#two-words)\n[b](a.md#comment)\n```\n# comment\n```\n";
        let findings = broken_links(&[SourceFile::new("a.md", text)]);
        assert_eq!(Vec::from_iter(findings.iter().map(|it| it.line)), [3]);
    }

    #[test]
    fn a_cited_test_that_is_gone_is_found() {
        let files = [SourceFile::new("wal/crash.rs", "fn it_holds() {}")];
        let page = "| `x` | `wal/`, `crash`, `crash.rs`, `it_holds` |\n| y | `holds` |\n";
        let findings = missing_tests("a.md", page, &files);
        assert_eq!(Vec::from_iter(findings.iter().map(|it| it.line)), [2]);
    }

    #[test]
    fn a_decision_that_is_not_listed_is_found() {
        let files = [
            SourceFile::new(
                "docs/development/adr/README.md",
                "[one](0001-one.md) [same](0001-same.md) [x](x.md)",
            ),
            SourceFile::new("docs/development/adr/0001-one.md", ""),
            SourceFile::new("docs/development/adr/0001-same.md", ""),
            SourceFile::new("docs/development/adr/0002-two.md", ""),
            SourceFile::new("docs/development/adr/x.md", ""),
        ];
        let findings = adr_index(&files);
        let paths: Vec<&str> = findings.iter().map(|found| found.path.as_str()).collect();
        assert_eq!(
            paths,
            [
                "docs/development/adr/0001-same.md",
                "docs/development/adr/0002-two.md",
                "docs/development/adr/x.md"
            ]
        );
    }
}

//! Checks the paths of pages in files other than Markdown: comments, messages and packaging.

use crate::Finding;
use crate::docs::{anchor, link_targets};
use crate::tree::{SourceFile, resolve};
use std::collections::BTreeSet;

/// These sources name pages that do not exist, as samples.
const SAMPLES_FOLDER: &str = "tools/tidy/src/";

/// Every path that ends in `.md` or leads into `docs/` exists, with its anchor.
///
/// A Markdown link that starts with `../` is relative to its file. Any other path may omit its
/// first folders, because code joins it to a base or writes it into a page. A heading may also
/// follow a full path, as in `docs/a.md, "Heading"`.
#[must_use]
pub fn missing(files: &[SourceFile]) -> Vec<Finding> {
    let known = link_targets(files);
    let mut findings = Vec::new();
    for file in files {
        if file.path.ends_with(".md") || file.path.starts_with(SAMPLES_FOLDER) {
            continue;
        }
        let lines = file.text.as_deref().unwrap_or_default().lines().enumerate();
        for (index, line) in lines.filter(|(_, it)| it.contains(".md") || it.contains("docs/")) {
            for mention in mentions(line).filter(|it| !it.exists(&file.path, &known)) {
                let what = format!("there is no `{}`; correct the path", mention.target());
                findings.push(Finding::at(&file.path, index + 1, what));
            }
        }
    }
    findings
}

/// A path, and the rest of its line on both sides.
struct Mention<'l> {
    before: &'l str,
    path: &'l str,
    after: &'l str,
}

impl Mention<'_> {
    fn is_page(&self) -> bool {
        let file = self.path.split('#').next().unwrap_or_default();
        let name = file.rsplit('/').next().unwrap_or_default();
        let is_markdown = name.strip_suffix(".md").is_some_and(|it| !it.is_empty());
        let is_in_manual = file.trim_start_matches(['.', '/']).starts_with("docs/");
        let has_variable = self.before.ends_with(['$', '}']);
        let is_web_address = self.path.starts_with("//");
        (is_markdown || is_in_manual) && !has_variable && !is_web_address
    }

    fn exists(&self, source: &str, known: &BTreeSet<String>) -> bool {
        let target = self.target();
        if self.before.ends_with("](") && self.path.starts_with("../") {
            return resolve(source, &target).is_some_and(|it| known.contains(&it));
        }
        // A package installs `docs` below another folder.
        let start = target.find("docs/").unwrap_or_default();
        let end = target.get(start..).unwrap_or_default();
        let end = end.trim_start_matches(['.', '/']).trim_end_matches('/');
        let suffix = format!("/{end}");
        known.contains(end) || known.iter().any(|it| it.ends_with(&suffix))
    }

    /// The path, with the anchor of a quoted heading.
    fn target(&self) -> String {
        let quoted = self.after.trim_start_matches('`').strip_prefix(", \"");
        let heading = quoted.and_then(|it| anchor(&format!("#{}", it.split_once('"')?.0)));
        match heading.filter(|_| self.path.starts_with("docs/")) {
            Some(heading) => format!("{}#{heading}", self.path),
            None => self.path.to_owned(),
        }
    }
}

fn mentions(line: &str) -> impl Iterator<Item = Mention<'_>> {
    let ends_path = |it: char| !it.is_ascii_alphanumeric() && !"./#-_".contains(it);
    let mut start = 0;
    let words = line.split_inclusive(ends_path).filter_map(move |word| {
        let (before, rest) = line.split_at_checked(start)?;
        start += word.len();
        let path = word.trim_end_matches(ends_path).trim_end_matches('.');
        Some(Mention {
            before,
            path,
            after: rest.get(path.len()..)?,
        })
    });
    words.filter(Mention::is_page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_page_or_heading_is_found() {
        for (line, count) in [
            ("see docs/guides/a.md.", 0),
            ("see docs/guides/b.md.", 1),
            ("see docs/a.md", 1),
            ("`docs/guides/` and `docs/recipes`", 1),
            ("find(\"guides/a.md\"), a.md#two-words", 0),
            ("\"full; see docs/guides/a.md#one\"", 1),
            ("`docs/guides/a.md`, \"Two words\"", 0),
            ("`docs/guides/a.md`, \"One\"", 1),
            ("file:/usr/share/doc/tanda/docs/guides/a.md", 0),
            ("[a](../docs/guides/a.md#two-words)", 0),
            ("[a](../guides/a.md)", 1),
            ("https://example.org/b.md $dir/b.md {name}.md b.mdx", 0),
        ] {
            let files = [
                SourceFile::new("docs/guides/a.md", "# Two words"),
                SourceFile::new("packaging/alerts.yml", line),
            ];
            assert_eq!(missing(&files).len(), count, "{line}");
        }
    }
}

//! Reads a crate's modules, without comments and test code, and the paths that they name.
//!
//! The scan is textual and relies on rustfmt's layout.

use std::collections::BTreeMap;

use crate::sizes::is_test_file;
use crate::tree::SourceFile;

pub(crate) const ENGINE_SOURCES: &str = "crates/engine/src/";

/// One file of a crate.
pub(crate) struct Module<'a> {
    pub(crate) file: &'a str,
    /// The path from the crate root.
    pub(crate) path: Vec<&'a str>,
    pub(crate) code: String,
}

/// A path in a `use` tree, or one that starts with `crate` or `super` anywhere else.
pub(crate) struct Import<'a> {
    pub(crate) line: usize,
    /// The path from the crate root. Another crate appears as a child of the importing module.
    pub(crate) path: Vec<&'a str>,
    /// The last segment, or the name after `as`.
    pub(crate) name: &'a str,
}

/// The modules in the source folder `root`.
pub(crate) fn modules<'a>(root: &str, files: &'a [SourceFile]) -> Vec<Module<'a>> {
    let sources: BTreeMap<&str, &str> = files
        .iter()
        .filter(|file| file.path.starts_with(root) && !is_test_file(&file.path))
        .filter_map(|file| Some((file.path.as_str(), file.text_of(&[".rs"])?)))
        .collect();
    let all = sources.iter().map(|(file, text)| Module {
        file,
        path: module_path(file),
        code: production_code(text),
    });
    all.filter(|it| !is_test_module(&it.path, &sources))
        .collect()
}

impl Module<'_> {
    pub(crate) fn imports(&self) -> Vec<Import<'_>> {
        let (mut imports, mut rest, mut previous) = (Vec::new(), self.code.as_str(), "");
        while let Some(start) = rest.find(is_identifier) {
            rest = rest.split_at(start).1;
            let before = self.code.split_at(self.code.len() - rest.len()).0;
            let is_path = rest.starts_with("crate::") || rest.starts_with("super::");
            if previous == "use" || is_path && !before.ends_with("pub(in ") {
                read_tree(
                    &mut rest,
                    self.path.clone(),
                    before.split('\n').count(),
                    &mut imports,
                );
                previous = "";
            } else {
                previous = take_word(&mut rest);
            }
        }
        imports
    }
}

/// Consumes the tree at the start of `text`, whose paths are relative to `path`.
fn read_tree<'a>(
    text: &mut &'a str,
    mut path: Vec<&'a str>,
    line: usize,
    out: &mut Vec<Import<'a>>,
) {
    if take(text, "{") {
        while !take(text, "}")
            && text
                .trim_start()
                .starts_with(|c| is_identifier(c) || "{*".contains(c))
        {
            read_tree(text, path.clone(), line, out);
            take(text, ",");
        }
        return;
    }
    match take_word(text) {
        "crate" => path.clear(),
        "super" => _ = path.pop(),
        "self" => {}
        "" => _ = take(text, "*"),
        segment => path.push(segment),
    }
    if take(text, "::") {
        return read_tree(text, path, line, out);
    }
    let alias = take(text, "as ").then(|| take_word(text));
    let name = alias.or_else(|| path.last().copied()).unwrap_or_default();
    out.push(Import { line, path, name });
}

fn take(text: &mut &str, token: &str) -> bool {
    let rest = text.trim_start().strip_prefix(token);
    rest.map(|rest| *text = rest).is_some()
}

fn take_word<'a>(text: &mut &'a str) -> &'a str {
    let start = text.trim_start();
    *text = start.trim_start_matches(is_identifier);
    start.split_at(start.len() - text.len()).0
}

pub(crate) fn is_identifier(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// `a/b.rs` and `a/b/mod.rs` are both `[a, b]`; the crate root is empty.
fn module_path(file: &str) -> Vec<&str> {
    let relative = file.split_once("/src/").map_or(file, |(_, rest)| rest);
    let parts = relative.trim_end_matches(".rs").split('/');
    parts
        .filter(|it| !matches!(*it, "mod" | "lib" | "main"))
        .collect()
}

/// Whether the parent module declares `module` with `#[cfg(test)]`.
fn is_test_module(module: &[&str], sources: &BTreeMap<&str, &str>) -> bool {
    let Some((name, parent)) = module.split_last() else {
        return false;
    };
    let declaration = format!("mod {name};");
    sources.iter().any(|(path, text)| {
        module_path(path) == parent
            && text.contains(&declaration)
            && !production_code(text).contains(&declaration)
    })
}

/// Blanks comments and `#[cfg(test)]` items, keeping the line numbers.
fn production_code(text: &str) -> String {
    let mut code = String::new();
    let mut test_indent = None;
    for line in text.lines() {
        let line = line.split("//").next().unwrap_or_default().trim_end();
        let indent = line.len() - line.trim_start().len();
        match test_indent {
            None if line.trim_start() == "#[cfg(test)]" => test_indent = Some(indent),
            None => code.push_str(line),
            Some(at) if at == indent && line.ends_with([';', '}', ',']) => test_indent = None,
            Some(_) => {}
        }
        code.push('\n');
    }
    code
}

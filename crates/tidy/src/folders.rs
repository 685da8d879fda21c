//! The top-level folders of the engine form layers: each imports only from those below it.
//!
//! A name imported as `crate::Name` belongs to the folder that `lib.rs` re-exports it from.
//! Comments and test code are not checked. The rule reads text and relies on rustfmt's layout.

use std::collections::BTreeMap;

use crate::Finding;
use crate::sizes::is_test_file;
use crate::tree::SourceFile;

/// The folders of the engine, bottom first.
pub const ORDER: &[&str] = &[
    "storage", "record", "throttle", "state", "replica", "leader",
];

const SOURCES: &str = "crates/engine/src/";

/// Every folder of the engine is listed in [`ORDER`] and imports nothing from a later one.
#[must_use]
pub fn order(files: &[SourceFile]) -> Vec<Finding> {
    let sources: BTreeMap<&str, &str> = files
        .iter()
        .filter_map(|file| Some((file.path.strip_prefix(SOURCES)?, file.text_of(&[".rs"])?)))
        .collect();
    let exports = exports(sources.get("lib.rs").copied().unwrap_or_default());
    let mut findings = Vec::new();
    for (relative, text) in &sources {
        let path = format!("{SOURCES}{relative}");
        let module = module_path(relative);
        let Some(folder) = module.first() else {
            continue;
        };
        if is_test_file(&path) || is_test_module(&module, &sources) {
            continue;
        }
        let Some(own) = rank(folder) else {
            let what = format!("the module {folder} is not in folders::ORDER; add it");
            findings.push(Finding::whole(&path, what));
            continue;
        };
        let code = production_code(text);
        for (line, name) in root_names(&code, module.len()) {
            let used = exports.get(name).copied().unwrap_or(name);
            if rank(used) > Some(own) {
                let what = format!(
                    "{folder} may not use {used} (crate::{name}); move the item to a lower \
                     folder, see folders::ORDER"
                );
                findings.push(Finding::at(&path, line, what));
            }
        }
    }
    findings
}

fn rank(folder: &str) -> Option<usize> {
    ORDER.iter().position(|it| *it == folder)
}

/// `a/b.rs` and `a/b/mod.rs` are both `[a, b]`; `lib.rs` is empty.
fn module_path(relative: &str) -> Vec<&str> {
    let parts = relative.trim_end_matches(".rs").split('/');
    parts.filter(|it| !matches!(*it, "mod" | "lib")).collect()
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

/// Maps each name that `lib.rs` re-exports to the first segment of its path.
fn exports(lib: &str) -> BTreeMap<&str, &str> {
    let mut exports = BTreeMap::new();
    for item in lib.split("\npub use ").skip(1) {
        let tree = item.split(';').next().unwrap_or_default();
        let folder = identifier(tree);
        for path in tree.split(',') {
            let mut words = path.rsplit(|c| !is_identifier(c));
            exports.extend(words.find(|it| !it.is_empty()).map(|name| (name, folder)));
        }
    }
    exports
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

/// The names that a module at `depth` takes from the crate root, with their line numbers.
fn root_names(code: &str, depth: usize) -> Vec<(usize, &str)> {
    let mut names = Vec::new();
    for root in ["crate::".to_owned(), "super::".repeat(depth)] {
        for (at, _) in code.match_indices(&root) {
            let (before, tree) = code.split_at(at + root.len());
            let line = before.lines().count();
            names.extend(first_segments(tree).into_iter().map(|name| (line, name)));
        }
    }
    names
}

/// The first segment of each path in the `use` tree at the start of `text`.
fn first_segments(text: &str) -> Vec<&str> {
    if !text.starts_with('{') {
        return vec![identifier(text)];
    }
    let (mut segments, mut depth) = (Vec::new(), 0);
    for (at, c) in text.char_indices() {
        depth += i32::from(c == '{') - i32::from(c == '}');
        if depth == 0 {
            break;
        }
        if depth == 1 && matches!(c, '{' | ',') {
            segments.push(identifier(text.split_at(at + 1).1.trim_start()));
        }
    }
    segments
}

fn identifier(text: &str) -> &str {
    text.split(|c| !is_identifier(c)).next().unwrap_or_default()
}

fn is_identifier(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIB: &str = "mod api;\npub use api::ids::Id;\npub use leader::{\n    Engine, \
                       cleanup::Garbage,\n};\npub use tanda_base::Millis;\n";

    fn check(sources: &[(&str, &str)]) -> Vec<Finding> {
        let all = sources.iter().chain(&[("lib.rs", LIB)]);
        let files = all.map(|(path, text)| SourceFile::new(&format!("{SOURCES}{path}"), text));
        order(&files.collect::<Vec<_>>())
    }

    #[test]
    fn downward_imports_are_allowed() {
        let text = "use crate::record::{Kind, leader};\nuse crate::state::State;\n\
                    use crate::{Id, Millis, api::{Request, leader}};\nuse super::leader;\n";
        assert_eq!(check(&[("state/queue.rs", text)]), []);
    }

    #[test]
    fn upward_imports_are_found() {
        for import in [
            "use crate::leader::Cx;",
            "use crate::Engine;",
            "use crate::{\n    Id,\n    Garbage,\n};",
            "use crate::{api::{A, B}, leader::Cx};",
            "use super::super::leader::Cx;",
            "fn f() { crate::leader::run() }",
        ] {
            let findings = check(&[("state/queue.rs", &format!("//! Head.\n{import}\n"))]);
            assert_eq!(findings.len(), 1, "{import}");
            assert_eq!(findings[0].line, 2, "{import}");
            assert!(findings[0].what.starts_with("state may not use leader"));
        }
    }

    #[test]
    fn comments_and_test_code_are_skipped() {
        let import = "use crate::Engine;\n";
        let text = "/// See [`crate::Engine`].\n#[cfg(test)]\nmod samples;\n\
                    #[cfg(test)]\nmod tests {\n    use crate::Engine;\n}\n\
                    use crate::Garbage;\n";
        let findings = check(&[
            ("api/mod.rs", text),
            ("api/samples.rs", import),
            ("api/ids/tests.rs", import),
        ]);
        let lines: Vec<usize> = findings.iter().map(|it| it.line).collect();
        assert_eq!(lines, [8]);
    }

    #[test]
    fn an_unlisted_folder_is_found() {
        let findings = check(&[("extra/mod.rs", "")]);
        assert_eq!(findings.len(), 1);
        assert!(findings[0].what.contains("extra is not in folders::ORDER"));
    }
}

//! `Engine` only dispatches: it has few methods, and the leader's other modules do not know it.

use crate::Finding;
use crate::imports::{ENGINE_SOURCES, is_identifier, modules};
use crate::tree::SourceFile;

/// The most functions in the `impl` blocks of `Engine`, outside test code.
pub const METHODS_MAX: usize = 80;

/// `Engine` has at most [`METHODS_MAX`] methods.
#[must_use]
pub fn method_count(files: &[SourceFile]) -> Option<Finding> {
    let (mut count, mut in_impl) = (0, false);
    for line in modules(ENGINE_SOURCES, files)
        .iter()
        .flat_map(|it| it.code.lines())
    {
        if line.starts_with("impl") || line == "}" {
            in_impl = line.ends_with("Engine {") && has_word(line, "Engine");
        }
        let is_item = line.len() - line.trim_start().len() == 4;
        count += usize::from(in_impl && is_item && line.contains(" fn "));
    }
    let what = format!("Engine has {count} methods, over {METHODS_MAX}; move some to a new type");
    (count > METHODS_MAX).then(|| Finding::whole(ENGINE_SOURCES, what))
}

/// No module of `leader` other than `engine` names `Engine` outside comments and test code.
#[must_use]
pub fn mentions(files: &[SourceFile]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for module in modules(ENGINE_SOURCES, files) {
        if matches!(*module.path, ["leader", child, ..] if child != "engine")
            && let Some(at) = module.code.lines().position(|it| has_word(it, "Engine"))
        {
            let what = "only leader::engine may name Engine; borrow the state that this code needs";
            findings.push(Finding::at(module.file, at + 1, what));
        }
    }
    findings
}

fn has_word(line: &str, word: &str) -> bool {
    line.split(|c| !is_identifier(c)).any(|it| it == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(name: &str, text: &str) -> SourceFile {
        SourceFile::new(&format!("{ENGINE_SOURCES}leader/{name}.rs"), text)
    }

    #[test]
    fn methods_are_counted_across_files() {
        let methods = "    pub const fn f() {\n        fn g() {}\n    }\n".repeat(METHODS_MAX);
        let full = file("a", &format!("impl Engine {{\n{methods}}}\n"));
        for (head, is_counted) in [
            ("impl super::Engine", true),
            ("impl Host for Engine", true),
            ("impl ScriptEngine", false),
            ("#[cfg(test)]\nimpl Engine", false),
        ] {
            let extra = file("b", &format!("{head} {{\n    fn f() {{}}\n}}\n"));
            let finding = method_count(&[full.clone(), extra]);
            assert_eq!(finding.is_some(), is_counted, "{head}");
        }
    }

    #[test]
    fn only_the_engine_module_names_the_engine() {
        let text = "/// See [`Engine`].\nuse crate::EngineConfig;\nfn f(_: &mut Engine) {}\n";
        let files = ["engine/start", "queue/tests", "queue/take"].map(|it| file(it, text));
        let findings = mentions(&files);
        assert_eq!(findings.len(), 1);
        assert_eq!((&findings[0].path, findings[0].line), (&files[2].path, 3));
    }
}

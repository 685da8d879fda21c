//! `Engine` only dispatches: it has few methods, and the leader's other modules do not know it.
//! `Queue` also has a limit on its methods, so that new behaviour goes to its parts.

use crate::Finding;
use crate::imports::{ENGINE_SOURCES, is_identifier, modules};
use crate::tree::SourceFile;

/// The most functions in the `impl` blocks of each type, outside test code.
pub const METHODS_MAX: [(&str, usize); 2] = [("Engine", 80), ("Queue", 72)];

/// No type has more methods than [`METHODS_MAX`] allows.
#[must_use]
pub fn method_counts(files: &[SourceFile]) -> Vec<Finding> {
    let check = |(name, max)| method_count(files, name, max);
    METHODS_MAX.into_iter().filter_map(check).collect()
}

fn method_count(files: &[SourceFile], name: &str, max: usize) -> Option<Finding> {
    let (mut count, mut in_impl) = (0, false);
    for line in modules(ENGINE_SOURCES, files)
        .iter()
        .flat_map(|it| it.code.lines())
    {
        if line.starts_with("impl") || line == "}" {
            in_impl = line.ends_with(&format!("{name} {{")) && has_word(line, name);
        }
        let is_item = line.len() - line.trim_start().len() == 4;
        count += usize::from(in_impl && is_item && line.contains(" fn "));
    }
    let what = format!("{name} has {count} methods, over {max}; move some to a new type");
    (count > max).then(|| Finding::whole(ENGINE_SOURCES, what))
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
        for (name, max) in METHODS_MAX {
            let methods = "    pub const fn f() {\n        fn g() {}\n    }\n".repeat(max);
            let full = file("a", &format!("impl {name} {{\n{methods}}}\n"));
            for (head, is_counted) in [
                ("impl super::", true),
                ("impl Host for ", true),
                ("impl Script", false),
                ("#[cfg(test)]\nimpl ", false),
            ] {
                let extra = file("b", &format!("{head}{name} {{\n    fn f() {{}}\n}}\n"));
                let findings = method_counts(&[full.clone(), extra]);
                assert_eq!(findings.len(), usize::from(is_counted), "{head}{name}");
            }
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

//! Errors, hints, findings and alerts never advise an operator to destroy messages.

use crate::Finding;
use crate::tree::SourceFile;

/// What precedes the imperative verb of a piece of advice.
const OPENINGS: [&str; 6] = ["; ", ": ", ". ", " or ", " and ", ", "];
const VERBS: [&str; 3] = ["purge", "delete", "discard"];
const OBJECTS: [&str; 5] = ["message", "queue", "backlog", "letter", "virtual"];
const COMMANDS: [&str; 3] = [
    "tanda queue purge",
    "tanda queue delete",
    "tanda vhost delete",
];

/// No text that the product shows suggests purging, deleting or consuming messages away.
#[must_use]
pub fn destructive(files: &[SourceFile]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for file in files.iter().filter(|file| is_shown(&file.path)) {
        let text = file.text.as_deref().unwrap_or_default();
        let text = text.split("#[cfg(test)]").next().unwrap_or_default();
        let mut joined = String::new();
        for (index, line) in text.lines().map(str::trim).enumerate() {
            if line.starts_with("//") {
                continue;
            }
            joined.push_str(line);
            // A string literal continues after a backslash.
            if joined.ends_with('\\') {
                joined.pop();
                continue;
            }
            let is_text = joined.contains('"') || !file.path.ends_with(".rs");
            if is_text && destroys(&joined.to_lowercase()) {
                let what = "this advice destroys messages; suggest consumers or a higher limit";
                findings.push(Finding::at(&file.path, index + 1, what));
            }
            joined.clear();
        }
    }
    findings
}

fn is_shown(path: &str) -> bool {
    let crates = [
        "cli",
        "client",
        "engine",
        "management",
        "node",
        "runtime",
        "server",
        "session",
        "wal",
    ];
    let is_source = crates
        .iter()
        .any(|it| path.starts_with(&format!("crates/{it}/src/")));
    let is_alert = path.contains("alert") && path.ends_with(".yml");
    let is_code = is_source && path.ends_with(".rs") && !path.contains("tests");
    is_code || is_alert || path == "docs/operations/troubleshooting.md"
}

fn destroys(text: &str) -> bool {
    let is_advice = |clause: &str| {
        let mut words = clause.split_whitespace();
        let is_object = |word: &str| OBJECTS.iter().any(|it| word.starts_with(it));
        words.next().is_some_and(|it| VERBS.contains(&it)) && words.take(3).any(is_object)
    };
    let mut clauses = OPENINGS.iter().flat_map(|it| text.split(it).skip(1));
    let is_command = |it: &str| {
        let consumes = it.starts_with("tanda consume") && it.contains("--ack");
        consumes || COMMANDS.iter().any(|command| it.starts_with(command))
    };
    clauses.any(is_advice) || text.split('`').skip(1).any(is_command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn destructive_advice_is_found_and_descriptions_are_not() {
        for (text, count) in [
            ("\"full; consume or purge messages\"", 1),
            ("\"in use; \\\n   delete that queue instead\"", 1),
            ("\"try `tanda consume {} --ack`\"", 1),
            ("\"see `tanda queue purge q`\"", 1),
            ("route(path, \"Purge a queue\")", 0),
            ("\"both are set: remove one\"", 0),
        ] {
            let files = [SourceFile::new("crates/server/src/a.rs", text)];
            assert_eq!(destructive(&files).len(), count, "{text}");
        }
    }
}

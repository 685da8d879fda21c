//! Commands that tests cannot run, because they name other hosts or have placeholders, still use
//! only subcommands and flags that exist.

use std::collections::BTreeMap;

use super::pages;
use crate::cli::broker::{run, tanda};

/// The arguments of the `tanda` command that `text` starts with.
fn arguments(text: &str) -> Option<Vec<String>> {
    let mut quote = None;
    let words = text.trim_start().strip_prefix("tanda ")?.split(|c| {
        if quote == Some(c) {
            quote = None;
        } else if quote.is_none() && ['\'', '"'].contains(&c) {
            quote = Some(c);
        }
        c == ' ' && quote.is_none()
    });
    let words = words
        .filter(|word| !word.is_empty())
        .take_while(|word| !word.starts_with(['#', '|', '&', '<', '>', '[']))
        .take_while(|word| !["help", "--", "..."].contains(word));
    Some(
        words
            .map(|word| word.trim_matches(['\'', '"']).to_owned())
            .collect(),
    )
}

fn names_something_unknown(arguments: &[String]) -> bool {
    let mut command = tanda();
    // The parser stops at `--help`, so nothing runs. A last flag may take the first as its value.
    command.args(arguments).args(["--help", "--help"]);
    let error = run(command, b"").err;
    error.contains("unexpected argument") || error.contains("unrecognized subcommand")
}

#[test]
fn every_subcommand_and_flag_exists() {
    let mut commands = BTreeMap::new();
    for (path, text) in pages() {
        // File formats have magic strings that start with "tanda ".
        if path.parent().unwrap().ends_with("formats") {
            continue;
        }
        let text = text.replace("\\\n", " ");
        let found = text.split(['\n', '`']).filter_map(arguments);
        commands.extend(found.map(|it| (it, path.clone())));
    }
    assert!(commands.len() >= 50, "only {commands:?} were found");
    commands.retain(|it, _| names_something_unknown(it));
    assert!(commands.is_empty(), "the CLI refuses {commands:?}");
}

#[test]
fn a_wrong_subcommand_or_flag_is_found() {
    let is_found = |text| names_something_unknown(&arguments(text).unwrap());
    assert!(is_found("tanda queue erase jobs"));
    assert!(is_found("tanda queue show jobs --colour"));
    assert!(!is_found("tanda queue show 'two words' # --colour"));
}

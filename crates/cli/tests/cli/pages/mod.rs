//! Runs the commands in documentation pages verbatim, so that the docs match the program.

mod page;
mod run;
mod samples;
mod syntax;
mod text;

use std::{
    fs,
    path::{Path, PathBuf},
    thread,
};

use page::Page;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The path and text of every page.
fn pages() -> Vec<(PathBuf, String)> {
    let root = root();
    let mut paths = vec![root.join("README.md"), root.join("docs")];
    let mut pages = Vec::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(
                fs::read_dir(path)
                    .unwrap()
                    .map(|entry| entry.unwrap().path()),
            );
        } else if path.extension().is_some_and(|it| it == "md") {
            let text = fs::read_to_string(&path).unwrap();
            pages.push((path, text));
        }
    }
    pages
}

/// Pages run one at a time, because some depend on retry delays and throttle windows.
#[test]
fn every_console_block_prints_what_its_page_shows() {
    let mut pages = pages();
    pages.retain(|(_, text)| text.contains("\n```console"));
    assert!(pages.len() >= 7, "only {} pages were found", pages.len());
    let mut failed = Vec::new();
    for (path, text) in pages {
        let page = Page::parse(path.to_str().unwrap(), &text);
        // A thread contains the panic, so that one run reports every failing page.
        if thread::spawn(move || run::run(&page)).join().is_err() {
            failed.push(path);
        }
    }
    assert!(failed.is_empty(), "these pages failed: {failed:?}");
}

//! The web UI in headless Chromium. The tests themselves are in `ui/tests`.

use std::{path::Path, process::Command};

/// Runs a script of the UI's `package.json` against the binary.
fn run(args: &[&str]) {
    let ui = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../ui");
    assert!(
        ui.join("node_modules").exists(),
        "ui/node_modules is missing: run `npm ci` in ui first (`make test` does)"
    );
    let output = Command::new("npm")
        .args(["run", "--silent"])
        .args(args)
        .current_dir(ui)
        .env("TANDA", env!("CARGO_BIN_EXE_tanda"))
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn the_main_flows_work_in_chromium() {
    run(&["test"]);
}

#[test]
fn the_typescript_types_match_the_openapi_document() {
    run(&["api-types", "--", "--check"]);
}

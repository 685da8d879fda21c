//! `tanda check-config`.

use std::{
    error::Error,
    io::{self, Write},
    process::ExitCode,
};

use tanda_management::definitions::check_definitions;
use tanda_runtime::{config::Loaded, login::oauth::TokenVerifier};
use tanda_text::escape_controls;

use crate::{
    args::config_args::ConfigArgs,
    failure::Failure,
    text::{note, note_lines},
};

pub(crate) fn run(args: &ConfigArgs) -> ExitCode {
    check(args).unwrap_or_else(|error| {
        note_lines(error);
        ExitCode::FAILURE
    })
}

/// Reports the problems that startup would report.
fn check(args: &ConfigArgs) -> Result<ExitCode, Box<dyn Error>> {
    let loaded = args.load()?;
    let warn = |warning: &String| note(format_args!("warning: {warning}"));
    loaded.warnings.iter().for_each(warn);
    let warnings = tanda_server::check_tls_files(&loaded.config)?;
    warnings.iter().for_each(warn);
    let one_line = |problem: String| escape_controls(&problem).into_owned();
    TokenVerifier::load(&loaded.config).map_err(one_line)?;
    let definitions = check_definitions(&loaded.config).map_err(one_line)?;
    for skipped in &definitions.skipped {
        note(format_args!("warning: load_definitions: {skipped}"));
    }
    for refused in &definitions.refused {
        note(format_args!("load_definitions: refused: {refused}"));
    }
    if !definitions.refused.is_empty() {
        return Ok(ExitCode::FAILURE);
    }
    print(&loaded).map_err(Failure::Output)?;
    Ok(ExitCode::SUCCESS)
}

/// One line per option: key, value, source.
fn print(loaded: &Loaded) -> io::Result<()> {
    let mut out = io::stdout().lock();
    for (key, text, source) in &loaded.origins {
        writeln!(out, "{key} = {text:?}  # {source}")?;
    }
    for user in &loaded.config.users {
        writeln!(out, "[[users]] {:?}", user.name)?;
    }
    out.flush()
}

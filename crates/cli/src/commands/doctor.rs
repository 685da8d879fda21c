//! `tanda doctor`.

use clap::Args;
use serde_json::{Value, json};
use tanda_server::doctor::{self, Level};

use crate::{args::config_args::ConfigArgs, connect::TargetArgs, failure::Failure, output::Output};

#[derive(Args, Debug)]
#[command(after_help = "\
Run it on the broker's machine, as the broker's user, with the options of `tanda serve`.
The exit code is 1 if a check finds an error; warnings do not change it.")]
pub(crate) struct DoctorArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    config: ConfigArgs,
}

pub(crate) fn run(args: &DoctorArgs, mut before: TargetArgs) -> Result<(), Failure> {
    let is_json = std::mem::take(&mut before.json) || args.json;
    if before.is_given() {
        let text = "doctor does not connect to a broker; put the broker's options after `doctor`";
        return Err(Failure::Usage(text.to_owned()));
    }
    let results: Vec<(Level, &str, String)> = match args.config.load() {
        Ok(loaded) => {
            let found = doctor::diagnose(&loaded).into_iter();
            found.map(|it| (it.level, it.check, it.text)).collect()
        }
        Err(error) => {
            let line = |line: &str| (Level::Error, "configuration", line.to_owned());
            error.to_string().lines().map(line).collect()
        }
    };
    let mut out = Output::new();
    if is_json {
        let checks = results.iter().map(
            |(level, check, text)| json!({"check": check, "level": name(*level), "text": text}),
        );
        out.document(&json!({"checks": checks.collect::<Value>()}))?;
    } else {
        for (level, check, text) in &results {
            out.line(format_args!("{:<9}{check:<15}{text}", name(*level)))?;
        }
    }
    out.flush()?;
    if results.iter().any(|(level, ..)| *level == Level::Error) {
        let text = "the broker cannot work until the errors above are corrected";
        return Err(Failure::Refused(text.to_owned()));
    }
    Ok(())
}

const fn name(level: Level) -> &'static str {
    match level {
        Level::Ok => "ok",
        Level::Warning => "warning",
        Level::Error => "error",
    }
}

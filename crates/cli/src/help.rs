//! Arranges the help: the commands in sections, and in `-h` only what most users need.

use std::fmt::Write;

use clap::Command;

/// Each section's title and commands.
const SECTIONS: [(&str, &str); 7] = [
    ("Jobs", "send consume message redrive batch schedule"),
    (
        "Queues and tenants",
        "queue tenant throttle policy exchange definitions",
    ),
    ("Monitoring", "status top events health connection consumer"),
    ("Broker", "serve check-config doctor cluster config migrate"),
    ("Backup and recovery", "backup restore repair compact"),
    (
        "Access",
        "user permission topic-permission key acl vhost quota",
    ),
    ("Other", "amaquet demo bench completions help"),
];

/// `-h` describes the commands of this many sections, and only names the others.
const SECTIONS_DESCRIBED: usize = 3;

/// clap has no sections of subcommands, so they take the place of the text before the help.
const TEMPLATE: &str = "\
{about-with-newline}
{usage-heading} {usage}

{before-help}Options:
{options}{after-help}";

pub(crate) fn with_sections(root: Command) -> Command {
    let short = sections(&root, SECTIONS_DESCRIBED);
    let long = sections(&root, SECTIONS.len());
    root.help_template(TEMPLATE)
        .before_help(short)
        .before_long_help(long)
}

fn sections(root: &Command, described: usize) -> String {
    let mut text = String::new();
    for (index, (title, names)) in SECTIONS.into_iter().enumerate() {
        if index >= described {
            _ = writeln!(
                text,
                "{:<22}{}",
                format!("{title}:"),
                names.replace(' ', ", ")
            );
            continue;
        }
        _ = writeln!(text, "{title}:");
        for name in names.split(' ') {
            // clap adds the command `help` later.
            let about = root.find_subcommand(name).and_then(Command::get_about);
            let about =
                about.map_or_else(|| "Print a command's help".to_owned(), ToString::to_string);
            _ = writeln!(text, "  {name:<18}{about}");
        }
        text.push('\n');
    }
    text.trim_end().to_owned()
}

/// The first sentence of a flag's help, for `-h`.
pub(crate) fn first_sentence(help: &str) -> &str {
    let first = help.split(". ").next().unwrap_or(help);
    first.trim_end_matches('.')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Cli, command_line::definition};

    /// Every command, with its path.
    fn commands() -> Vec<(String, Command)> {
        let mut root = definition::<Cli>();
        root.build();
        let (mut pending, mut all) = (vec![("tanda".to_owned(), root)], Vec::new());
        while let Some((path, command)) = pending.pop() {
            let inner = command
                .get_subcommands()
                .filter(|it| it.get_name() != "help");
            pending.extend(inner.map(|it| (format!("{path} {}", it.get_name()), it.clone())));
            all.push((path, command));
        }
        all
    }

    #[test]
    fn every_command_is_in_one_section() {
        let mut root = definition::<Cli>();
        root.build();
        let shown = root.get_subcommands().filter(|it| !it.is_hide_set());
        let mut shown: Vec<_> = shown.map(Command::get_name).collect();
        let mut listed: Vec<_> = SECTIONS.iter().flat_map(|it| it.1.split(' ')).collect();
        shown.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, shown);
    }

    #[test]
    fn every_short_help_fits_on_two_screens_of_100_by_30() {
        let rows = |line: &str| line.chars().count().div_ceil(100).max(1);
        let mut long = Vec::new();
        for (path, mut command) in commands() {
            let count: usize = command.render_help().to_string().lines().map(rows).sum();
            long.extend((count > 60).then_some((path, count)));
        }
        assert_eq!(long, []);
    }

    #[test]
    fn the_help_and_the_flags_say_tenant() {
        let mut count = 0;
        for (path, mut command) in commands() {
            let help = command.render_long_help().to_string().to_lowercase();
            assert!(
                !help.contains("fairness key") && !help.contains("--fairness-key"),
                "{path}"
            );
            for flag in command.get_arguments() {
                if matches!(flag.get_id().as_str(), "fairness_key" | "fairness-key") {
                    assert!(
                        matches!(flag.get_long(), Some("tenant" | "tenant-header")),
                        "{path}"
                    );
                    count += 1;
                }
            }
        }
        assert!(count >= 20, "{count}");
    }
}

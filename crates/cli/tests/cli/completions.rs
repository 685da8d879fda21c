//! Shell completions and man pages.

use std::{fs, process::Command};

use tanda_test_support::temp_path;

use super::{
    broker::{run, tanda},
    other_broker::subcommands,
};

fn output(arguments: &[&str]) -> String {
    let mut command = tanda();
    command.args(arguments);
    let ran = run(command, b"");
    assert_eq!((ran.code, ran.err.as_str()), (0, ""), "{arguments:?}");
    ran.out
}

#[test]
fn every_shell_gets_the_commands_and_the_server_options() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = output(&["completions", shell]);
        assert!(script.contains("check-config"), "{shell}");
        assert!(script.contains("limits-max-body"), "{shell}");
    }
}

#[test]
fn bash_completes_subcommands_and_flags() {
    let script = output(&["completions", "bash"]);
    for (line, expected) in [
        ("queue cr", "create\n"),
        ("serve --data-d", "--data-dir\n"),
        ("check-config --data-d", "--data-dir\n"),
        ("health --use", "--user\n"),
    ] {
        let (previous, current) = line.split_once(' ').unwrap();
        let input = format!(
            "{script}COMP_WORDS=(tanda {line}); COMP_CWORD=2\n\
             _tanda tanda {current} {previous}; echo \"${{COMPREPLY[@]}}\"\n"
        );
        assert_eq!(run(Command::new("bash"), input.as_bytes()).out, expected);
    }
}

#[test]
fn every_command_has_a_man_page() {
    let directory = temp_path();
    output(&["man-pages", directory.to_str().unwrap()]);
    let mut pending = vec![String::new()];
    let mut count = 0;
    while let Some(command) = pending.pop() {
        let name = format!("tanda{}.1", command.replace(' ', "-"));
        let page = fs::read_to_string(directory.join(&name)).expect(&name);
        assert!(page.contains(".SH SYNOPSIS"), "{name}");
        count += 1;

        let names = subcommands(&command).into_iter().filter(|it| it != "help");
        pending.extend(names.map(|name| format!("{command} {name}")));
    }
    assert_eq!(fs::read_dir(&directory).unwrap().count(), count);
    fs::remove_dir_all(directory).unwrap();
}

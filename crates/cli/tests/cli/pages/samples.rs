//! Every configuration sample and script in the README and under `docs/` is accepted.

use std::{net::TcpListener, process::Command};

use tanda_runtime::config::OPTIONS;
use tanda_test_support::{TempDir, certificates::Identity, temp_path};

use super::pages;
use crate::cli::broker::{Broker, run, tanda};

/// A folder with the files that samples name.
fn folder() -> TempDir {
    let folder = TempDir::new();
    let identity = Identity::self_signed();
    identity.write(&folder, "server");
    folder.write("ca.crt", &identity.certificate);
    folder.write("token", "t");
    folder.write("client.secret", "s");
    folder.write("bootstrap.key", "k".repeat(32));
    folder.write("cluster.secret", "s".repeat(32));
    folder.write("worker", "pw");
    folder.write("definitions.json", r#"{"vhosts": [{"name": "/"}]}"#);
    folder
}

fn check_config(folder: &TempDir, about: &str, prepare: impl FnOnce(&mut Command) -> &mut Command) {
    let mut command = tanda();
    prepare(command.arg("check-config").current_dir(folder.path()));
    let ran = run(command, b"");
    assert_eq!(ran.code, 0, "{about}: {}", ran.err);
}

#[test]
fn every_configuration_file_starts_a_broker() {
    let folder = folder();
    let mut count = 0;
    let provider = TcpListener::bind("127.0.0.1:0").unwrap();
    let provider_flags = ["issuer", "jwks-uri"]
        .map(|it| format!("--oauth-{it}=http://{}", provider.local_addr().unwrap()));
    for (path, text) in pages() {
        for block in text.split("```toml").skip(1) {
            let (_, block) = block.split_once('\n').unwrap();
            let (sample, _) = block.split_once("```").unwrap();
            let sample = sample
                .replace(
                    "/var/run/secrets/kubernetes.io/serviceaccount",
                    "/run/secrets",
                )
                .replace("/run/secrets", folder.path().to_str().unwrap());
            let file = folder.write("sample.toml", &sample);
            check_config(&folder, path.to_str().unwrap(), |it| {
                it.arg("--config").arg(&file)
            });
            // The options of the test broker replace the sample's addresses and data directory.
            let mut flags = vec!["--config", &file];
            if sample.contains("oauth") {
                // The broker must not contact the sample's identity provider.
                flags.extend(provider_flags.iter().map(String::as_str));
            }
            Broker::start_with(temp_path(), &flags);
            count += 1;
        }
    }
    assert!(count >= 2, "only {count} samples were found");
}

#[test]
fn every_serve_command_is_accepted() {
    let folder = folder();
    let mut count = 0;
    for (path, text) in pages() {
        for line in text.replace("\\\n", " ").lines() {
            let Some(flags) = line.trim_start_matches("$ ").strip_prefix("tanda serve ") else {
                continue;
            };
            let flags = flags.split_whitespace().take_while(|word| *word != "#");
            check_config(&folder, &format!("{}: {line}", path.display()), |it| {
                it.args(flags)
            });
            count += 1;
        }
    }
    assert!(count >= 3, "only {count} commands were found");
}

#[test]
fn every_enqueue_script_without_a_file_name_accepts_a_message() {
    let (folder, broker) = (TempDir::new(), Broker::start());
    let text: String = pages().into_iter().map(|(_, text)| text).collect();
    for (index, block) in text.split("```lua\n").skip(1).enumerate() {
        let (script, _) = block.split_once("```").unwrap();
        let file = folder.write("script.lua", script);
        for line in [
            format!("queue create q{index} --on-enqueue {file}"),
            format!("send q{index} hello"),
        ] {
            let ran = run(broker.command(&line), b"");
            assert_eq!(ran.code, 0, "{script}: {}", ran.err);
        }
    }
}

/// Such as `--limits-max-body 64MiB`, `TANDA_LIMITS_MAX_BODY=64MiB` and `auth.guest = false`.
#[test]
fn every_setting_in_running_text_is_accepted() {
    let folder = folder();
    let mut count = 0;
    for (path, text) in pages() {
        let spans = text
            .lines()
            .flat_map(|line| line.split('`').skip(1).step_by(2));
        for span in spans {
            let Some((name, value)) = span.split_once([' ', '=']) else {
                continue;
            };
            let value = value.trim_matches([' ', '=', '"']);
            let is_placeholder = !value.contains(|c: char| c.is_lowercase() || c.is_ascii_digit());
            let option = OPTIONS.iter().find(|option| {
                let is_key = name == option.key && span.contains('=');
                is_key || name == option.env() || name == format!("--{}", option.flag())
            });
            if let Some(option) = option
                && !is_placeholder
                && !value.starts_with('[')
            {
                check_config(&folder, &format!("{}: {span}", path.display()), |it| {
                    it.env("TANDA_ALLOW_UNAUTHENTICATED", "1")
                        .env(option.env(), value)
                });
                count += 1;
            }
        }
    }
    assert!(count >= 2, "only {count} settings were found");
}

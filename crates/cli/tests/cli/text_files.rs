//! Every text input as Windows saves it: with a BOM and CRLF, in UTF-8 or, for a file, in UTF-16.

use std::fs;

use tanda_test_support::temp_path;

use crate::cli::broker::{Broker, run};

const KEY: &str = "0123456789-0123456789-0123456789";

fn utf8(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).into_bytes()
}

fn utf16(text: &str) -> Vec<u8> {
    let text = String::from_utf8(utf8(text)).unwrap();
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn every_input_gives_the_result_of_a_clean_one() {
    for encode in [utf8, utf16] {
        let folder = temp_path();
        fs::create_dir_all(&folder).unwrap();
        let save = |name: &str, text: &str| {
            fs::write(folder.join(name), encode(text)).unwrap();
            folder.join(name).display().to_string()
        };
        let (key, password) = (save("key", &format!("{KEY}\n")), save("password", "pw\n"));
        let config = format!(
            "[auth]\nbootstrap_apikey_file = {key:?}\n\
             [[users]]\nname = \"anna\"\npassword_file = {password:?}\n"
        );
        let broker = Broker::start_with(temp_path(), &["--config", &save("tanda.toml", &config)]);
        let ok = |line: &str, input: &str| {
            let mut command = broker.command(line);
            command
                .env("TANDA_API_KEY_FILE", &key)
                .env("TANDA_AMAQUET", broker.address("amaquet"));
            let ran = run(command, &utf8(input));
            assert_eq!(ran.code, 0, "{line}: {ran:?}");
            ran.out
        };
        ok(&format!("user create bert --password-file {password}"), "");
        ok("user create carl", "pw\n");
        for user in ["anna", "bert", "carl"] {
            ok(
                &format!("user authenticate {user} --password pw --api-key {KEY}"),
                "",
            );
        }
        let hook = save("hook.lua", "function on_enqueue(msg)\n  return {}\nend\n");
        ok(&format!("queue create q --on-enqueue {hook}"), "");
        ok("send q", "first\n\nbüro\n");
        ok("exchange bind amq.fanout q", "");
        ok("exchange send amq.fanout --skip-blank", "\nlast\n");
        assert_eq!(
            ok("consume q --ack --raw --count 4", ""),
            "first\n\nbüro\nlast\n"
        );
        assert_eq!(ok("amaquet", "counter.add n\n"), "{\"value\":1}\n");
        fs::remove_dir_all(folder).unwrap();
    }
}

#[test]
fn another_encoding_is_refused_with_the_position() {
    let broker = Broker::start();
    let path = broker.data_dir().join("latin1");
    fs::write(&path, b"\n# b\xfcro\n").unwrap();
    for line in [
        "check-config --config",
        "queue create q --on-enqueue",
        "user create u --password-file",
    ] {
        let ran = broker.run(&format!("{line} {}", path.display()));
        let said = ran.err.contains("not UTF-8 at line 2, column 4");
        assert!(ran.code == 1 && said, "{line}: {ran:?}");
    }
    for variable in ["RABBITMQ_CONF_ENV_FILE", "RABBITMQ_ENABLED_PLUGINS_FILE"] {
        let mut command = broker.command("check-config");
        command.env(variable, &path);
        let ran = run(command, b"");
        let said = ran.err.contains("not UTF-8 at line 2, column 4");
        assert!(ran.code == 1 && said, "{variable}: {ran:?}");
    }
}

#[test]
fn utf16_on_standard_input_is_refused_unless_it_is_sent_as_bytes() {
    let broker = Broker::start();
    broker.ok("queue create q");
    for line in ["send q", "user create anna", "amaquet"] {
        let mut command = broker.command(line);
        command.env("TANDA_AMAQUET", broker.address("amaquet"));
        let ran = run(command, &utf16("a\n"));
        assert!(
            ran.code == 1 && ran.err.contains("is UTF-16"),
            "{line}: {ran:?}"
        );
    }
    assert_eq!(run(broker.command("send q --raw"), &utf16("a")).code, 0);
    let sent = broker.command("consume q --ack --raw --count 1").output();
    assert_eq!(sent.unwrap().stdout, b"\xff\xfea\0\n");
}

#[test]
fn suspicious_input_gets_a_warning() {
    let broker = Broker::start();
    broker.ok("queue create q");
    for (line, input, said) in [
        ("user create anna", "pw \r\n", "ends with whitespace"),
        ("send q", "one\rtwo\r", "CR without LF"),
        ("amaquet", "# comment\rcounter.add n\r", "CR without LF"),
    ] {
        let mut command = broker.command(line);
        command.env("TANDA_AMAQUET", broker.address("amaquet"));
        let ran = run(command, input.as_bytes());
        assert!(ran.code == 0 && ran.err.contains(said), "{line}: {ran:?}");
    }
}

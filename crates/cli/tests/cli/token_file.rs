//! `--token-file`, and the tokens of the Amaquet client, which the conformance suite lacks.

use std::{
    fs,
    future::ready,
    path::PathBuf,
    process::Stdio,
    sync::mpsc,
    time::{Duration, UNIX_EPOCH},
};

use data_encoding::BASE64URL_NOPAD;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use tanda_client::amaquet::{AmaquetClient, ErrorCode};
use tanda_test_support::{TempDir, temp_path, wait_until};

use crate::cli::broker::{Broker, run};

const ALL: &str = "tanda.read:*/* tanda.write:*/* tanda.configure:*/* tanda.tag:administrator";
const HOUR_S: i64 = 3600;

struct Setup {
    broker: Broker,
    key: Ed25519KeyPair,
    file: PathBuf,
    _dir: TempDir,
}

impl Setup {
    fn start() -> Self {
        let dir = TempDir::new();
        let key = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap();
        let x = BASE64URL_NOPAD.encode(key.public_key().as_ref());
        let (jwk, file) = (dir.path().join("key.json"), dir.path().join("token"));
        fs::write(
            &jwk,
            json!({"kty": "OKP", "crv": "Ed25519", "x": x}).to_string(),
        )
        .unwrap();
        let keys = format!("--oauth-signing-keys=k1={}", jwk.display());
        let broker = Broker::start_with(temp_path(), &["--oauth-resource-server-id=tanda", &keys]);
        Self {
            broker,
            key,
            file,
            _dir: dir,
        }
    }

    /// Because of `iat`, a client renews the token after 0.5 s.
    fn token(&self, scope: &str, lifetime_s: i64) -> String {
        let exp = UNIX_EPOCH
            .elapsed()
            .unwrap()
            .as_secs()
            .saturating_add_signed(lifetime_s);
        let claims = json!({"sub": "app", "aud": "tanda", "iat": exp, "exp": exp, "scope": scope});
        let encode = |it: Value| BASE64URL_NOPAD.encode(it.to_string().as_bytes());
        let signed = [json!({"alg": "EdDSA", "kid": "k1"}), claims]
            .map(encode)
            .join(".");
        let signature = BASE64URL_NOPAD.encode(self.key.sign(signed.as_bytes()).as_ref());
        format!("{signed}.{signature}")
    }

    fn issue(&self, scope: &str, lifetime_s: i64) {
        fs::write(&self.file, self.token(scope, lifetime_s)).unwrap();
    }

    fn with_flag(&self, line: &str) -> String {
        format!("--token-file {} {line}", self.file.display())
    }
}

#[test]
fn every_protocol_logs_in_or_names_the_problem() {
    let it = Setup::start();
    let (broker, token) = (&it.broker, it.token(ALL, HOUR_S));
    let piped = "queue create q --token-file /dev/stdin";
    broker.ok_with(piped, &token);
    for line in [
        "user list",
        "send q a",
        "exchange send amq.fanout a --allow-unroutable",
        "amaquet value.set k v",
    ] {
        for flags in [String::new(), format!("--url {}", broker.http)] {
            let with = |text: &str| {
                fs::write(&it.file, text).unwrap();
                let mut command = broker.command(&format!("{flags} {line}"));
                command
                    .env("TANDA_TOKEN_FILE", &it.file)
                    .env("TANDA_AMAQUET", broker.address("amaquet"));
                let ran = run(command, b"");
                assert!(!ran.err.contains("eyJ"), "{flags} {line}: {ran:?}");
                ran
            };
            let ran = with(&format!("\u{feff}{token}\r\n"));
            assert_eq!(ran.code, 0, "{flags} {line}: {ran:?}");
            let ran = with(&it.token(ALL, -5));
            assert!(
                ran.code == 1 && ran.err.contains("expired"),
                "{flags} {line}: {ran:?}"
            );
            let ran = with(&json!({"access_token": token}).to_string());
            assert!(
                ran.code == 2 && ran.err.contains("holds no token"),
                "{flags} {line}: {ran:?}"
            );
        }
    }
    let mut both = broker.command("send q a");
    both.env("TANDA_TOKEN_FILE", &it.file)
        .env("TANDA_API_KEY", "key");
    assert!(run(both, b"").err.contains("unset one"));
}

#[test]
fn running_commands_reread_the_file() {
    let it = Setup::start();
    it.issue(ALL, HOUR_S);
    it.broker.ok(&it.with_flag("queue create q"));
    let mut running = Vec::new();
    for line in ["consume q --ack", "exchange listen amq.fanout"] {
        for flags in [String::new(), format!("--url {}", it.broker.http)] {
            let mut command = it.broker.command(&it.with_flag(&format!("{line} {flags}")));
            running.push(command.stderr(Stdio::null()).spawn().unwrap());
        }
    }
    let consumers = || it.broker.json(&it.with_flag("consumer list"));
    wait_until(|| consumers().as_array().unwrap().len() == running.len());
    // The broker cancels a consumer whose new token may not read.
    it.issue("tanda.write:*/*", HOUR_S);
    for mut child in running {
        wait_until(|| child.try_wait().unwrap().is_some());
        assert_eq!(child.wait().unwrap().code(), Some(1));
    }
}

#[test]
fn the_amaquet_client_renews_its_token_and_outlives_an_expiry() {
    let (it, runtime) = (Setup::start(), tokio::runtime::Runtime::new().unwrap());
    it.issue("tanda.read:*/*", HOUR_S);
    let (file, (sender, log)) = (it.file.clone(), mpsc::channel());
    let builder = AmaquetClient::builder()
        .address(it.broker.address("amaquet"))
        .token(move || ready(fs::read_to_string(&file)))
        .log(move |line| drop(sender.send(line.to_owned())));
    let client = runtime.block_on(builder.connect()).unwrap();
    let set = || runtime.block_on(client.values().set("k", "v"));
    assert_eq!(set().unwrap_err().code(), Some(ErrorCode::Forbidden));
    it.issue(ALL, HOUR_S);
    wait_until(|| set().is_ok());
    assert!(!log.try_iter().any(|line| line.starts_with("reconnecting")));

    // On a slow machine, a token can expire before the client has sent it.
    let has_expired = [2, 4, 16].into_iter().any(|lifetime_s| {
        it.issue(ALL, lifetime_s);
        let wait = Duration::from_secs(lifetime_s.unsigned_abs() + 3);
        std::iter::from_fn(|| log.recv_timeout(wait).ok())
            .any(|line| line.starts_with("reconnecting"))
    });
    assert!(has_expired);
    it.issue(ALL, HOUR_S);
    set().unwrap();
}

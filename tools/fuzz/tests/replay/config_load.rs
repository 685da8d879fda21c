//! The options that `config_load` draws, and its check of errors.

use tanda_fuzz::config_load::{check_mistake, option};
use tanda_fuzz::script::Script;
use tanda_runtime::config::{ConfigError, OPTIONS, Source};

#[test]
fn every_option_is_drawn_by_one_byte() {
    assert!(OPTIONS.len() < 256, "{}", OPTIONS.len());
    let drawn = |byte: u8| option(&mut Script::new(&[byte])).key;
    let all: std::collections::BTreeSet<_> = (0..=u8::MAX).map(drawn).collect();
    assert_eq!(all.len(), OPTIONS.len());
}

#[test]
fn an_error_that_names_no_option_is_detected() {
    let mistake = |source: Source, problem: &str| ConfigError {
        source,
        problem: problem.to_owned(),
    };
    let noticed =
        |mistake: ConfigError| std::panic::catch_unwind(move || check_mistake(&mistake)).is_err();
    let flag = Source::Flag("queue-quantum".to_owned());
    assert!(!noticed(mistake(
        flag.clone(),
        "queue.quantum = \"x\": bad"
    )));
    assert!(noticed(mistake(flag, "log.level = \"x\": bad")));
    assert!(noticed(mistake(Source::Default, "something is wrong")));
    let file = Source::File("tanda.toml".to_owned());
    assert!(!noticed(mistake(file.clone(), "line 7: bad")));
    assert!(noticed(mistake(file, "bad")));
}

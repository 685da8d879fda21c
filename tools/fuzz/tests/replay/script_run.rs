//! The sources that `script_run` generates.

use tanda_fuzz::script::Script;
use tanda_fuzz::script_run::{CPU_MAX, OWN_WORD, WORDS, source};
use tanda_script::{HookKind, Host, Limits};

#[test]
fn words_make_a_script() {
    let word = |text: &str| WORDS.iter().position(|word| *word == text).unwrap();
    let mut input = Vec::new();
    for text in [
        "function on_enqueue(msg) ",
        "return { fairness_key = ",
        "'a'",
        "}",
        "end ",
    ] {
        input.push(u8::try_from(word(text)).unwrap());
    }
    input.extend([OWN_WORD, 2, b'-', b'-']);
    let source = source(&mut Script::new(&input), true);
    let host = Host::new(Limits {
        time: CPU_MAX,
        ..Limits::default()
    });
    assert_eq!(host.check(HookKind::OnEnqueue, "q", &source), Ok(()));
    assert!(source.ends_with("--"), "{source}");
}

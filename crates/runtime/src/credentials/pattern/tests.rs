use super::*;

/// Each row is an expression, names that it matches and names that it does not.
fn assert_matches(rows: &[(&str, &[&str], &[&str])]) {
    for (pattern, matching, others) in rows {
        let compiled = Pattern::new(pattern).unwrap();
        for name in *matching {
            assert!(compiled.matches(name), "{pattern} {name}");
        }
        for name in *others {
            assert!(!compiled.matches(name), "{pattern} {name}");
        }
    }
}

#[test]
fn expressions_match_as_in_rabbitmq() {
    assert_matches(&[
        (".*", &["", "a", "amq.gen-x"], &[]),
        ("", &[""], &["a"]),
        ("^$", &[""], &["a"]),
        ("orders", &["orders", "my.orders.eu"], &["order"]),
        ("^orders", &["orders.eu"], &["my.orders"]),
        (
            r"^amq\.gen.*|^jobs$",
            &["amq.gen-1", "jobs"],
            &["jobs2", "amq-gen"],
        ),
        ("größe", &["größe"], &["grosse"]),
        ("^.{2}$", &["ab", "ü"], &["a", "abc"]),
    ]);
}

#[test]
fn expressions_of_the_regex_crate_keep_their_meaning() {
    assert_matches(&[
        (r"^\w+$", &["a_1"], &["ä"]),
        ("^[a-z&&[^x]]$", &["a"], &["x", "&"]),
        (r"\<jobs\>", &["my.jobs"], &["myjobs"]),
        ("^a++a$", &["aa"], &["a"]),
        ("^jobs$", &["jobs"], &["jobs\n"]),
    ]);
}

#[test]
fn pcre_syntax_is_accepted() {
    assert_matches(&[
        (r"^(?!amq\.).*", &["jobs", "amqp", "ü"], &["amq.topic"]),
        (r"^(?=.*eu)orders", &["orders.eu"], &["orders.us"]),
        (r"(?<!\.tmp)$", &["a", "ü"], &["a.tmp"]),
        (r"(?<=^a|^bb)c", &["ac", "bbc"], &["bc"]),
        (r"^(\w+)\.\1$", &["a.a"], &["a.b"]),
        (r"^\Qa.b\E$", &["a.b"], &["axb"]),
        (r"^\Q[a]\d (", &[r"[a]\d ("], &["a1 ("]),
        (r"^\Qa\\E+$", &[r"a\\"], &["a"]),
        (r"^\\Q(?!x)", &[r"\Q"], &["Q"]),
        (r"^[\Qa-c]\E]$", &["a", "-", "]"], &["b"]),
        (r"^orders\Z", &["orders", "orders\n"], &["orders\n\n"]),
        (r"^a\hb$", &["a b"], &["a1b"]),
        (r"(?!x)^\<[[&&a]\>$", &["<[>", "<&>", "<a>"], &["a"]),
        (r"(?!x)^[]\d[:upper:]_-]+$", &["]1A_-"], &["a"]),
        (r"(?!x)^[^\W\d]$", &["a"], &["1", "."]),
        (r"(?i)^(?!amq)[^.]+\b", &["Jobs"], &["AMQ"]),
        ("(?!x)^.{2}$", &["ab", "ü"], &["a"]),
        ("^(?!größe)", &["grün"], &["größe"]),
    ]);
}

#[test]
fn non_ascii_classes_match_characters() {
    assert_matches(&[
        ("^[äö]", &["äpfel", "öl"], &["apfel", "über"]),
        ("^[^ä]$", &["ü", "a"], &["ä"]),
        ("^[а-я]+$", &["заказы"], &["orders"]),
        (r"^[\wä]{1,100}$", &["bär_1"], &["bür"]),
        (r"^\p{Lu}", &["Ä", "A"], &["ä"]),
    ]);
}

#[test]
fn variables_are_literal_also_between_quotes() {
    for text in [r"^\Q{username}.\E", r"^(?!x){username}\."] {
        Pattern::check(text, PatternOf::Topics).unwrap();
        let pattern = Pattern::checked(text, &topic_variables(r"a.\E|", "/"));
        assert!(pattern.matches(r"a.\E|.key"), "{text}");
        assert!(!pattern.matches(r"ax\E|.key"), "{text}");
    }
}

#[test]
fn reaching_the_backtracking_limit_denies_access() {
    // Without a limit, the second alternative would match every name.
    let pattern = Pattern::new(r"^(?:(a|aa)+\1b|a)").unwrap();
    assert!(pattern.matches("aaaa"));
    assert!(!pattern.matches(&"a".repeat(200)));
    // An ordinary expression stays below the limit on the longest name.
    let ordinary = Pattern::new("^((?!secret).)*$").unwrap();
    assert!(ordinary.matches(&"a".repeat(255)));
}

#[test]
fn an_invalid_expression_is_refused_with_the_reason() {
    for (pattern, why) in [
        ("(", "unclosed group"),
        ("[z-a]", "range"),
        ("a\\", "ackslash"),
        ("(?<!a+)b", "fixed length"),
        ("a{1000}{1000}", "size limit"),
        ("(((?=a)a?){1000}){1000}", "size limit"),
    ] {
        let error = Pattern::new(pattern).unwrap_err();
        assert!(error.contains(why), "{error}");
        assert!(!error.contains('\n'), "{error}");
    }
    assert!(!Pattern::checked("(", &[]).matches("("));
}

//! The tables of docs/reference/queue-settings.md come from the declarations of the settings.

use tanda_model::settings::{DefaultValue, Precedence, Reach, Setting, Spec, ValueType};
use tanda_runtime::config::OPTIONS;

#[test]
fn the_page_of_queue_settings_is_current() {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../docs/reference/queue-settings.md"
    );
    let page = std::fs::read_to_string(path).unwrap();
    let parts = [
        ("settings", tables()),
        ("reach", reach()),
        (
            "source-only",
            names(|it| it.is_source_only && !it.is_fixed) + ".\n",
        ),
    ];
    let mut wanted = page.clone();
    for (name, text) in parts {
        let begin = format!("<!-- generated: {name} -->\n");
        let start = wanted.find(&begin).unwrap() + begin.len();
        let end = start + wanted[start..].find("<!-- generated: end -->").unwrap();
        wanted.replace_range(start..end, &format!("\n{}\n\n", text.trim()));
    }
    if std::env::var_os("TANDA_WRITE_DOCS").is_some() {
        return std::fs::write(path, wanted).unwrap();
    }
    assert!(page == wanted, "run this test with TANDA_WRITE_DOCS=1");
}

fn tables() -> String {
    let (mut text, mut group) = (String::new(), "");
    for setting in Setting::ALL {
        let it = setting.spec();
        if it.group != group {
            group = it.group;
            text += &format!(
                "\n### {group}\n\n\
                 | setting | meaning | values | default | if a policy sets it too |\n\
                 |---|---|---|---|---|\n"
            );
        }
        let cells = [
            format!("`{}`", setting.shown_name()),
            it.help.to_owned(),
            values(it),
            defaults(it),
            precedence(it).to_owned(),
        ];
        text += &format!("| {} |\n", cells.join(" | "));
    }
    text
}

fn reach() -> String {
    format!(
        "| policy keys | queue types that they affect |\n|---|---|\n\
         | {} | `classic` and `quorum`; `fila` only with `apply-to: fila_queues` |\n\
         | {} | `quorum`; `fila` only with `apply-to: fila_queues` |\n\
         | All others | All |\n",
        names(|it| it.reach == Reach::ClassicAndQuorum),
        names(|it| it.reach == Reach::Quorum),
    )
}

fn names(is_listed: impl Fn(&Spec) -> bool) -> String {
    let listed = Setting::ALL.iter().filter(|it| is_listed(it.spec()));
    let names: Vec<_> = listed.map(|it| format!("`{}`", it.name())).collect();
    names.join(", ")
}

fn values(it: &Spec) -> String {
    match it.value_type {
        ValueType::Flag => "boolean".to_owned(),
        ValueType::Integer {
            min,
            max: max @ ..=255,
        } => format!("{min} to {max}"),
        ValueType::Integer { min, .. } => format!("{min} or more"),
        ValueType::Limit { min } => format!("{min} or more; -1 is unlimited"),
        ValueType::Bytes => "bytes".to_owned(),
        ValueType::Duration { min, .. } => format!("duration, {min} ms or more"),
        ValueType::Text { .. } => "name".to_owned(),
        ValueType::Header => "[header](#keys)".to_owned(),
        ValueType::Choice(words) => format!("`{}`", words.join("`, `")),
        ValueType::Queue => "boolean or name".to_owned(),
        ValueType::Key { .. } => "[key](#keys)".to_owned(),
        ValueType::Throttles => "[array](#throttles)".to_owned(),
        ValueType::Script => "[script](scripts.md)".to_owned(),
    }
}

fn defaults(it: &Spec) -> String {
    if it.name == Setting::QueueType.name() {
        return "depends on the [creator](#queue-types)".to_owned();
    }
    let [classic, quorum, fila] = it.defaults.map(default);
    match (classic == quorum, classic == fila) {
        (true, true) => fila,
        (true, false) => format!("fila: {fila}; classic and quorum: {classic}"),
        (false, true) => format!("fila and classic: {fila}; quorum: {quorum}"),
        (false, false) => format!("fila: {fila}; classic: {classic}; quorum: {quorum}"),
    }
}

fn default(value: DefaultValue) -> String {
    match value {
        DefaultValue::Unset => "none".to_owned(),
        DefaultValue::Integer(number) => number.to_string(),
        DefaultValue::Flag(flag) => flag.to_string(),
        DefaultValue::Text(text) => format!("`{text}`"),
        DefaultValue::Broker(key) => {
            let option = OPTIONS.iter().find(|it| it.key == key).unwrap();
            format!("{} (option `{key}`)", option.default)
        }
        DefaultValue::Derived(text) => text.to_owned(),
    }
}

fn precedence(it: &Spec) -> &'static str {
    match it.precedence {
        _ if it.is_fixed => "no policy can",
        Precedence::Queue => "queue wins",
        Precedence::QueueUnlessQuorum => "queue wins; on a quorum queue, policy wins",
        Precedence::Argument => "policy wins, except over an `x-` argument",
        Precedence::Policy => "policy wins",
        Precedence::Lower => "lower value wins",
        Precedence::Both => "both apply",
    }
}

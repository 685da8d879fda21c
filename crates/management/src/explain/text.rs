//! Puts clients' names into sentences and shell commands.

use tanda_text::escape_controls;

/// Longer text is cut in a sentence.
const TEXT_BYTES_MAX: usize = 1024;

/// Text in double quotes, without control characters. It must not go into a finding's advice,
/// where backticks mark a command.
pub(crate) fn quoted(text: &str) -> String {
    let kept = text.get(..text.floor_char_boundary(TEXT_BYTES_MAX));
    let kept = kept.unwrap_or_default();
    let more = if kept.len() < text.len() { "..." } else { "" };
    let escaped = escape_controls(kept);
    format!("\"{escaped}\"{more}")
}

/// The subject of a sentence: the fairness key, or else `otherwise`.
pub(crate) fn key_or(key: Option<&str>, otherwise: &str) -> String {
    key.map_or_else(
        || otherwise.to_owned(),
        |it| format!("Tenant {}", quoted(it)),
    )
}

/// Writes `tanda` commands for one virtual host, between backticks.
#[derive(Clone, Copy)]
pub(crate) struct Commands<'a> {
    pub(crate) vhost: &'a str,
    pub(crate) is_default_vhost: bool,
}

impl Commands<'_> {
    /// A command about a queue. `flags` is empty or starts with a space.
    pub(crate) fn queue(self, verb: &str, arguments: &[&str], flags: &str) -> String {
        match self.is_default_vhost {
            true => command(verb, arguments, flags),
            false => self.in_vhost(verb, arguments, flags),
        }
    }

    /// The advice for a pause. A queue does not report whether a tenant's pause is its own.
    pub(crate) fn end_pause(self, queue: &str, key: Option<&str>) -> String {
        let in_queue = self.queue("queue resume", &[queue], &key_flag(key));
        let Some(key) = key else {
            return format!("{in_queue} ends the pause.");
        };
        let everywhere = self.queue("tenant resume", &[key], "");
        format!("{in_queue} ends a pause of this queue only. {everywhere} ends it in all queues.")
    }

    /// Lists an exchange's bindings. Without `--vhost` the command covers every virtual host.
    pub(super) fn bindings(self, exchange: &str) -> String {
        match exchange {
            "" => self.queue("queue list", &[], ""),
            _ => self.in_vhost("exchange bindings", &[exchange], ""),
        }
    }

    fn in_vhost(self, verb: &str, arguments: &[&str], flags: &str) -> String {
        let flags = format!("{flags}{}", flag("vhost", self.vhost));
        command(verb, arguments, &flags)
    }
}

/// A flag with its value, after a space.
fn flag(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!(" --{name}{separator}{}", shell_word(value))
}

/// The flag that selects a fairness key, if there is one.
pub(crate) fn key_flag(key: Option<&str>) -> String {
    key.map(|it| flag("tenant", it)).unwrap_or_default()
}

/// Without this flag, a command about the dead letters in `queue` would prefer the queue's own.
pub(crate) fn exact_flag(queue: &str) -> &'static str {
    if queue.ends_with(".dlq") {
        ""
    } else {
        " --exact"
    }
}

/// A command that takes no virtual host.
fn command(verb: &str, arguments: &[&str], flags: &str) -> String {
    let words = arguments.iter().map(|it| format!(" {}", shell_word(it)));
    let words: String = words.collect();
    match arguments.iter().any(|it| it.starts_with('-')) {
        true => format!("`tanda {verb}{flags} --{words}`"),
        false => format!("`tanda {verb}{words}{flags}`"),
    }
}

/// One word for a POSIX shell.
fn shell_word(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/:".contains(&byte);
    if !text.is_empty() && text.bytes().all(is_plain) {
        return text.to_owned();
    }
    if !text.contains('`') && escape_controls(text) == text {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    let escape = |byte: u8| match is_plain(byte) {
        true => char::from(byte).to_string(),
        false => format!("\\{byte:03o}"),
    };
    format!("$'{}'", text.bytes().map(escape).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_one_shell_word_and_never_a_flag() {
        let commands = Commands {
            vhost: "a b",
            is_default_vhost: false,
        };
        for (name, expected) in [
            ("orders.eu", "`tanda x orders.eu -f --vhost 'a b'`"),
            ("", "`tanda x '' -f --vhost 'a b'`"),
            ("$(a); b", "`tanda x '$(a); b' -f --vhost 'a b'`"),
            ("it's", r"`tanda x 'it'\''s' -f --vhost 'a b'`"),
            ("`a`\n'", r"`tanda x $'\140a\140\012\047' -f --vhost 'a b'`"),
            ("--yes", "`tanda x -f --vhost 'a b' -- --yes`"),
        ] {
            assert_eq!(commands.queue("x", &[name], " -f"), expected);
        }
    }

    #[test]
    fn quoted_text_is_bounded_and_keeps_all_but_control_characters() {
        assert_eq!(quoted("`a`\x1b"), r#""`a`\u{1b}""#);
        assert_eq!(quoted(&"ü".repeat(9999)).len(), TEXT_BYTES_MAX + 5);
    }
}

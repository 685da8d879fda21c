//! Groups errors that differ only in IDs and numbers.

/// A short number after one of these words identifies the kind of error.
const CODE_PREFIXES: [&str; 8] = [
    "code", "errno", "error", "http", "returned", "smtp", "sqlstate", "status",
];
const CODE_BYTES_MAX: usize = 5;
const UUID_BYTES: usize = 36;

/// The error with `*` for each ID and number. A pattern is its own pattern, so a filter accepts
/// either a pattern or one of its errors.
#[must_use]
pub fn error_pattern(error: &str) -> String {
    let mut pattern = String::with_capacity(error.len());
    let (mut rest, mut expects_code) = (error, true);
    while let Some(first) = rest.chars().next() {
        let len = if starts_with_uuid(rest) {
            UUID_BYTES
        } else {
            rest.bytes().take_while(u8::is_ascii_alphanumeric).count()
        };
        let (token, after) = rest.split_at(len.max(first.len_utf8()));
        let is_code = expects_code && len <= CODE_BYTES_MAX;
        let is_masked = starts_with_uuid(token) || is_variable(token) && !is_code;
        pattern.push_str(if is_masked { "*" } else { token });
        if len > 0 {
            expects_code = CODE_PREFIXES
                .iter()
                .any(|it| it.eq_ignore_ascii_case(token));
        }
        rest = after;
    }
    pattern
}

fn starts_with_uuid(text: &str) -> bool {
    let fits = |(index, byte): (usize, &u8)| match index {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    let start = text.as_bytes().get(..UUID_BYTES);
    start.is_some_and(|it| it.iter().enumerate().all(fits))
}

/// Names such as `S3Error` and `sha256` have one short run of digits, and random IDs have more.
fn is_variable(word: &str) -> bool {
    let digits = word.bytes().filter(u8::is_ascii_digit).count();
    let runs = word.split(|it: char| !it.is_ascii_digit());
    word.starts_with(|it: char| it.is_ascii_digit())
        || digits > 3
        || runs.filter(|it| !it.is_empty()).count() > 1
        || digits > 0 && word.len() >= 6 && word.bytes().all(|it| it.is_ascii_hexdigit())
}

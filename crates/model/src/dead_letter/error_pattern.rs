//! Groups errors that differ only in IDs and numbers.

/// A short number after one of these words identifies the kind of error.
const CODE_PREFIXES: [&str; 8] = [
    "code", "errno", "error", "http", "returned", "smtp", "sqlstate", "status",
];
const CODE_BYTES_MAX: usize = 5;
const NUMBER_MARKS: [char; 4] = ['.', ',', ':', '-'];
const UNITS: [&str; 9] = [
    "ms",
    "milliseconds",
    "s",
    "seconds",
    "bytes",
    "kb",
    "mb",
    "items",
    "rows",
];
/// These end in a digit like an ID.
const NAMES: [&str; 13] = [
    "base64", "ec2", "http2", "ipv4", "ipv6", "md5", "oauth2", "s3", "sha1", "sha256", "sha512",
    "utf8", "x509",
];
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
        let before = error.get(..error.len() - rest.len()).unwrap_or_default();
        let is_code = expects_code && can_be_code(token) || is_status(before, token, after);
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

/// `E101` and `42P01` are codes, but `a11` is an ID.
fn can_be_code(token: &str) -> bool {
    token.len() <= CODE_BYTES_MAX && !token.starts_with(|it: char| it.is_ascii_lowercase())
}

/// Whether a token is a status code of HTTP or SMTP, and not a quantity or a part of a number.
fn is_status(before: &str, token: &str, after: &str) -> bool {
    let is_known = token.len() == 3
        && matches!(
            token.parse::<u16>(),
            Ok(301..=308 | 400..=431 | 450..=455 | 499..=511 | 520..=530 | 550..=554)
        );
    if !is_known {
        return false;
    }
    let is_digit = |it: char| it.is_ascii_digit();
    let mut words = after
        .trim_start_matches(' ')
        .split(|it: char| !it.is_ascii_alphabetic());
    let unit = words.next().unwrap_or_default();
    !before.ends_with(['#', '/', '_', '$'])
        && !(before.strip_suffix(NUMBER_MARKS)).is_some_and(|it| it.ends_with(is_digit))
        && !(after.strip_prefix(NUMBER_MARKS)).is_some_and(|it| it.starts_with(is_digit))
        && !UNITS.iter().any(|it| it.eq_ignore_ascii_case(unit))
}

fn starts_with_uuid(text: &str) -> bool {
    let fits = |(index, byte): (usize, &u8)| match index {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    let start = text.as_bytes().get(..UUID_BYTES);
    start.is_some_and(|it| it.iter().enumerate().all(fits))
}

/// A name such as `S3Error` has one short run of digits inside it. IDs have more, or end in one.
fn is_variable(word: &str) -> bool {
    let digits = word.bytes().filter(u8::is_ascii_digit).count();
    let runs = word.split(|it: char| !it.is_ascii_digit());
    word.starts_with(|it: char| it.is_ascii_digit())
        || word.ends_with(|it: char| it.is_ascii_digit())
            && !NAMES.iter().any(|it| it.eq_ignore_ascii_case(word))
        || digits > 3
        || runs.filter(|it| !it.is_empty()).count() > 1
        || digits > 0 && word.len() >= 6 && word.bytes().all(|it| it.is_ascii_hexdigit())
}

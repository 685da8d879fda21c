//! Decodes text: UTF-8, or UTF-16 if it starts with a byte order mark (BOM).

use std::{
    borrow::Cow,
    fs,
    io::{self, BufRead},
    path::Path,
};

use encoding_rs::{Encoding, UTF_8};

/// Why bytes cannot be decoded as text. It holds a position but never the content, which may be a
/// secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes are invalid in their encoding.
    #[error(
        "the text is not {encoding} at line {line}, column {column} (it may be Windows-1252, \
         Latin-1, damaged or binary data); save it as UTF-8"
    )]
    Invalid {
        /// The encoding that the BOM names, or else UTF-8.
        encoding: &'static str,
        /// Line of the first invalid byte, from 1.
        line: usize,
        /// Its column in characters, from 1.
        column: usize,
    },
    /// The text has a NUL character, which would otherwise become part of a password unnoticed.
    #[error(
        "the text has a zero byte (it may be UTF-32, UTF-16 without a byte order mark, or binary \
         data); save it as UTF-8"
    )]
    Nul,
    /// A stream of lines starts with the BOM of UTF-16, or of UTF-32, which can begin alike.
    #[error("the text is UTF-16 or UTF-32; convert it to UTF-8")]
    WideStream,
}

impl From<DecodeError> for io::Error {
    fn from(error: DecodeError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes `bytes` and removes the BOM. Line endings are kept.
///
/// # Errors
/// The bytes have another encoding, or are damaged.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, DecodeError> {
    decode_from_line(bytes, 1)
}

/// Reads a file and decodes it with [`decode`].
///
/// # Errors
/// The file cannot be read, or (`InvalidData`) decoded. The error does not name the path.
pub fn read_file(path: &Path) -> io::Result<String> {
    Ok(decode(&fs::read(path)?)?.into_owned())
}

/// The lines of a UTF-8 stream without their LF or CRLF. A line that is not text is an error.
pub fn read_lines(source: impl BufRead) -> impl Iterator<Item = io::Result<String>> {
    source.split(b'\n').zip(1..).map(|(bytes, number)| {
        let bytes = bytes?;
        let line = decode_from_line(strip_bom(&bytes)?, number)?;
        Ok(line.strip_suffix('\r').unwrap_or(&line).to_owned())
    })
}

/// Removes the BOM of UTF-8 from a line of a stream.
///
/// # Errors
/// The line has another BOM, so the stream cannot be split at the byte of a line feed.
pub fn strip_bom(line: &[u8]) -> Result<&[u8], DecodeError> {
    match Encoding::for_bom(line) {
        None => Ok(line),
        Some((encoding, bom_bytes)) if encoding == UTF_8 => Ok(line.split_at(bom_bytes).1),
        Some(_) => Err(DecodeError::WideStream),
    }
}

fn decode_from_line(bytes: &[u8], first_line: usize) -> Result<Cow<'_, str>, DecodeError> {
    let (text, encoding, is_invalid) = UTF_8.decode(bytes);
    if text.contains('\0') {
        return Err(DecodeError::Nul);
    }
    if !is_invalid {
        return Ok(text);
    }
    let valid = text
        .split(char::REPLACEMENT_CHARACTER)
        .next()
        .unwrap_or_default();
    Err(DecodeError::Invalid {
        encoding: encoding.name(),
        line: first_line + valid.matches('\n').count(),
        column: valid.chars().rev().take_while(|c| *c != '\n').count() + 1,
    })
}

#[cfg(test)]
mod tests {
    use std::io::{BufReader, Read};

    use super::*;

    #[test]
    fn a_bom_selects_the_encoding() {
        for text in ["", "a = 1\r\n", "{\"一\": \"büro 🦀 \u{fffd}\"}"] {
            let marked = format!("\u{feff}{text}");
            let little = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [Vec::from(text), marked.into_bytes(), little, big] {
                assert_eq!(decode(&bytes).as_deref(), Ok(text), "{bytes:x?}");
            }
        }
    }

    #[test]
    fn other_encodings_and_damage_are_refused_with_the_cause() {
        for (bytes, said) in [
            (
                &b"one\r\nb\xc3\xbcro \xfc"[..],
                "not UTF-8 at line 2, column 6",
            ),
            (b"\xff\xfea\0\n\0b", "not UTF-16LE at line 2, column 1"),
            (b"\xfe\xff\0a\xd8\0\0b", "not UTF-16BE at line 1, column 2"),
            (b"p\0w\0", "UTF-16 without a byte order mark"),
            (b"\xff\xfe\0\0p\0\0\0", "UTF-32"),
        ] {
            let error = decode(bytes).unwrap_err().to_string();
            assert!(error.contains(said), "{error}");
        }
    }

    #[test]
    fn the_first_line_is_returned_without_reading_further() {
        struct Blocked;
        impl Read for Blocked {
            fn read(&mut self, _buffer: &mut [u8]) -> io::Result<usize> {
                Err(io::ErrorKind::WouldBlock.into())
            }
        }
        for text in ["pw\n", "\u{feff}pw\r\n"] {
            let mut lines = read_lines(BufReader::new(text.as_bytes().chain(Blocked)));
            assert_eq!(lines.next().unwrap().unwrap(), "pw");
        }
    }

    #[test]
    fn a_line_that_is_not_utf8_is_named() {
        for (bytes, said) in [
            (&b"a\nb\xfc\n"[..], "not UTF-8 at line 2, column 2"),
            (b"\xff\xfea\0\n\0", "is UTF-16"),
        ] {
            let error = read_lines(bytes).find_map(Result::err).unwrap();
            assert!(error.to_string().contains(said), "{error}");
        }
    }
}

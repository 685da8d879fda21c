//! Decodes text files as editors and shells save them: UTF-8 or UTF-16, with or without a BOM.

use std::{borrow::Cow, fs, io, path::Path};

use encoding_rs::{Decoder, DecoderResult, UTF_16BE, UTF_16LE};

pub(crate) const BOM: char = '\u{feff}';
/// Bytes at the start of an input from which its encoding is detected.
pub(crate) const SAMPLE_BYTES: usize = 4096;

/// Why bytes cannot be decoded as text. It holds a position but never the content, which may be a
/// secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input is neither UTF-8 nor UTF-16.
    #[error(
        "the text is not UTF-8 at line {line}, column {column} (it may be Windows-1252, \
         Latin-1 or binary data); save it as UTF-8"
    )]
    NotUtf8 {
        /// Line of the first invalid byte, from 1.
        line: usize,
        /// Its column in characters, from 1.
        column: usize,
    },
    /// The input starts as UTF-16, but has an unpaired surrogate or ends inside a character.
    #[error("the text is UTF-16, but is damaged at line {line}; save it as UTF-8")]
    InvalidUtf16 {
        /// Line of the invalid character, from 1.
        line: usize,
    },
    /// The input is UTF-32.
    #[error("the text is UTF-32; save it as UTF-8")]
    Utf32,
}

impl From<DecodeError> for io::Error {
    fn from(error: DecodeError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes UTF-8 or UTF-16 and removes the BOM. Line endings are kept.
///
/// # Errors
/// The bytes have another encoding, or are damaged.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, DecodeError> {
    match Encoding::detect(bytes) {
        Encoding::Utf8 => utf8(bytes, 1).map(Cow::Borrowed),
        Encoding::Utf16(order) => utf16(bytes, order).map(Cow::Owned),
        Encoding::Utf32 => Err(DecodeError::Utf32),
    }
}

/// Reads a file and decodes it with [`decode`].
///
/// # Errors
/// The file cannot be read, or (`InvalidData`) decoded. The error does not name the path.
pub fn read_file(path: &Path) -> io::Result<String> {
    Ok(decode(&fs::read(path)?)?.into_owned())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// Also any input that is not recognised as another encoding.
    Utf8,
    Utf16(ByteOrder),
    Utf32,
}

impl Encoding {
    pub(crate) fn detect(bytes: &[u8]) -> Self {
        let sample = bytes.get(..SAMPLE_BYTES).unwrap_or(bytes);
        let is_utf32 = |unit: fn([u8; 4]) -> u32| {
            let (units, _) = sample.as_chunks::<4>();
            let is_text = |code| code >= 9 && char::from_u32(code).is_some();
            units.len() >= 2 && units.iter().all(|bytes| is_text(unit(*bytes)))
        };
        if is_utf32(u32::from_le_bytes) || is_utf32(u32::from_be_bytes) {
            return Self::Utf32;
        }
        match sample {
            [0xff, 0xfe, ..] => Self::Utf16(ByteOrder::Little),
            [0xfe, 0xff, ..] => Self::Utf16(ByteOrder::Big),
            _ => [ByteOrder::Little, ByteOrder::Big]
                .into_iter()
                .find(|order| order.fits(sample))
                .map_or(Self::Utf8, Self::Utf16),
        }
    }

    /// Like `detect`, for lines that may be binary data, which can start like UTF-16 by chance.
    pub(crate) fn detect_or_binary(sample: &[u8]) -> Self {
        let encoding = Self::detect(sample);
        let Self::Utf16(order) = encoding else {
            return encoding;
        };
        let mut units = order.units(sample);
        let has_bom = units.clone().next() == Some(0xfeff);
        let is_ascii = sample.len() >= 4 && order.is_mostly_ascii(sample);
        let has_lines = if sample.contains(&b'\n') {
            units.any(|unit| unit == 0x0a)
        } else {
            sample.len().is_multiple_of(2)
        };
        if (has_bom || is_ascii) && has_lines {
            encoding
        } else {
            Self::Utf8
        }
    }

    /// Like `detect_or_binary`, for message payloads, where zero bytes are common. Another encoding
    /// needs one of its line feeds, or its BOM followed by text.
    pub(crate) fn detect_in_payloads(sample: &[u8]) -> Self {
        let encoding = Self::detect_or_binary(sample);
        let is_certain = match encoding {
            Self::Utf8 => true,
            Self::Utf16(order) => {
                let has_bom = order.units(sample).next() == Some(0xfeff);
                let rest = sample.get(2..).unwrap_or_default();
                let is_text = rest.is_empty() || sample.len() >= SAMPLE_BYTES || order.fits(rest);
                order.units(sample).any(|unit| unit == 0x0a) || (has_bom && is_text)
            }
            Self::Utf32 => {
                let (units, _) = sample.as_chunks::<4>();
                matches!(units.first(), Some([0xff, 0xfe, 0, 0] | [0, 0, 0xfe, 0xff]))
                    || units
                        .iter()
                        .any(|it| matches!(it, [0x0a, 0, 0, 0] | [0, 0, 0, 0x0a]))
            }
        };
        if is_certain { encoding } else { Self::Utf8 }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ByteOrder {
    Little,
    Big,
}

impl ByteOrder {
    pub(crate) fn decoder(self) -> Decoder {
        match self {
            Self::Little => UTF_16LE.new_decoder_with_bom_removal(),
            Self::Big => UTF_16BE.new_decoder_with_bom_removal(),
        }
    }

    /// The UTF-16 code units of `bytes`, without an odd last byte.
    fn units(self, bytes: &[u8]) -> impl Iterator<Item = u16> + Clone {
        let (pairs, _) = bytes.as_chunks::<2>();
        pairs.iter().map(move |pair| match self {
            Self::Little => u16::from_le_bytes(*pair),
            Self::Big => u16::from_be_bytes(*pair),
        })
    }

    /// Whether `sample` reads as UTF-16 text: it is mostly ASCII or ends with a line feed, and has
    /// no control characters. Both signs need zero bytes, which UTF-8 text does not have.
    fn fits(self, sample: &[u8]) -> bool {
        let units = self.units(sample);
        let ends_line = sample.len().is_multiple_of(2) && units.clone().last() == Some(0x0a);
        let is_binary = units
            .clone()
            .any(|unit| matches!(unit, 0..=8 | 0x0e..=0x19));
        !is_binary && (self.is_mostly_ascii(sample) || ends_line)
    }

    fn is_mostly_ascii(self, sample: &[u8]) -> bool {
        let ascii = self.units(sample).filter(|unit| *unit < 0x80).count();
        ascii * 2 > sample.len() / 2
    }
}

/// Validates UTF-8 that starts in line `first_line` of its input.
pub(crate) fn utf8(bytes: &[u8], first_line: usize) -> Result<&str, DecodeError> {
    let Some(chunk) = bytes.utf8_chunks().next() else {
        return Ok("");
    };
    let valid = chunk.valid().trim_start_matches(BOM);
    if chunk.invalid().is_empty() {
        return Ok(valid);
    }
    Err(DecodeError::NotUtf8 {
        line: first_line + valid.matches('\n').count(),
        column: valid.chars().rev().take_while(|c| *c != '\n').count() + 1,
    })
}

fn utf16(bytes: &[u8], order: ByteOrder) -> Result<String, DecodeError> {
    let (text, is_valid) = decode_chunk(&mut order.decoder(), bytes, true);
    if is_valid {
        return Ok(text.trim_start_matches(BOM).to_owned());
    }
    let line = 1 + text.matches('\n').count();
    Err(DecodeError::InvalidUtf16 { line })
}

/// Returns the text before the first invalid character, and whether there is none.
pub(crate) fn decode_chunk(decoder: &mut Decoder, bytes: &[u8], is_last: bool) -> (String, bool) {
    let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut text = String::with_capacity(capacity.unwrap_or_default());
    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, is_last);
    (text, result == DecoderResult::InputEmpty)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// `text` in UTF-8 and both byte orders of UTF-16, each without and with a BOM.
    pub(crate) fn encodings(text: &str) -> Vec<Vec<u8>> {
        let forms = |text: String| {
            let little = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            [text.into_bytes(), little, big]
        };
        [forms(text.to_owned()), forms(format!("{BOM}{text}"))].concat()
    }

    #[test]
    fn utf8_and_utf16_give_the_same_text_with_or_without_a_bom() {
        for text in ["", "pw", "a = 1\r\n", "пароль\n", "{\"一\": \"büro 🦀\"}"] {
            for bytes in encodings(text) {
                assert_eq!(decode(&bytes).as_deref(), Ok(text), "{bytes:x?}");
            }
        }
    }

    #[test]
    fn utf8_with_a_zero_byte_is_not_taken_for_utf16() {
        assert_eq!(decode(b"x = 'a\0b'\n").as_deref(), Ok("x = 'a\0b'\n"));
    }

    #[test]
    fn other_encodings_are_refused_with_the_position() {
        let error = decode(b"one\r\nb\xc3\xbcro \xfc").unwrap_err();
        assert_eq!(error, DecodeError::NotUtf8 { line: 2, column: 6 });
        assert!(error.to_string().ends_with("save it as UTF-8"));
        for text in ["pw\n", "\u{feff}pw"] {
            for unit in [u32::to_le_bytes, u32::to_be_bytes] {
                let bytes: Vec<u8> = text.chars().map(u32::from).flat_map(unit).collect();
                assert_eq!(decode(&bytes), Err(DecodeError::Utf32));
            }
        }
    }

    #[test]
    fn damaged_utf16_is_refused_by_name() {
        for bytes in [&b"\xff\xfea\0\n\0b"[..], b"\xff\xfea\0\n\0\0\xd8b\0"] {
            assert_eq!(decode(bytes), Err(DecodeError::InvalidUtf16 { line: 2 }));
        }
    }
}

//! Reads a stream of lines, such as standard input, in the encodings that files may have.

use std::{
    collections::VecDeque,
    io::{self, BufRead, BufReader, Read},
};

use encoding_rs::Decoder;

use crate::encoding::{BOM, DecodeError, Encoding, SAMPLE_BYTES, decode_chunk, utf8};

const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

/// Removes a BOM and converts UTF-16 to UTF-8. Any other input passes through unchanged, so lines
/// may hold binary data. It waits for no more than the first line before it returns data.
#[derive(Debug)]
pub struct Utf8Reader<R> {
    source: R,
    detect: fn(&[u8]) -> Encoding,
    on_conversion: fn(&str),
    /// `None` until the first line has been read.
    encoding: Option<Encoding>,
    /// Bytes from the source that are not converted yet.
    input: Vec<u8>,
    output: VecDeque<u8>,
    /// Set while UTF-16 is being converted.
    decoder: Option<Decoder>,
    is_valid: bool,
    /// The line that UTF-16 conversion has reached, from 1.
    line: usize,
    is_at_end: bool,
}

impl<R: Read> Utf8Reader<R> {
    /// Wraps `source`; nothing is read yet.
    pub const fn new(source: R) -> Self {
        Self {
            source,
            detect: Encoding::detect_or_binary,
            on_conversion: |_what| {},
            encoding: None,
            input: Vec::new(),
            output: VecDeque::new(),
            decoder: None,
            is_valid: true,
            line: 1,
            is_at_end: false,
        }
    }

    /// For message payloads: input without a BOM is converted only if it has a UTF-16 line feed.
    /// `on_conversion` is called once with a description of any conversion.
    pub fn for_payloads(source: R, on_conversion: fn(&str)) -> Self {
        Self {
            detect: Encoding::detect_in_payloads,
            on_conversion,
            ..Self::new(source)
        }
    }

    fn fill(&mut self) -> io::Result<()> {
        let mut chunk = [0; SAMPLE_BYTES];
        let count = self.source.read(&mut chunk)?;
        self.input.extend(chunk.iter().take(count));
        self.is_at_end = count == 0;
        Ok(())
    }

    fn start(&mut self) -> io::Result<Encoding> {
        while !self.is_at_end && self.input.len() < SAMPLE_BYTES && !self.has_first_line() {
            self.fill()?;
        }
        let encoding = (self.detect)(&self.input);
        match encoding {
            Encoding::Utf8 => {
                let text = self.input.strip_prefix(UTF8_BOM);
                if text.is_some() {
                    (self.on_conversion)("removing a byte order mark");
                }
                self.output.extend(text.unwrap_or(&self.input));
            }
            Encoding::Utf16(order) => {
                (self.on_conversion)("converting UTF-16 to UTF-8");
                self.decoder = Some(order.decoder());
            }
            Encoding::Utf32 => {}
        }
        self.encoding = Some(encoding);
        Ok(encoding)
    }

    fn has_first_line(&self) -> bool {
        // A read may end between the two bytes of a UTF-16 line feed.
        let is_cut = !self.input.len().is_multiple_of(2)
            && matches!(Encoding::detect(&self.input), Encoding::Utf16(_));
        self.input.contains(&b'\n') && !is_cut
    }

    /// Converts at least one character, unless the input has ended.
    fn convert(&mut self) -> io::Result<()> {
        while self.output.is_empty() {
            if !self.is_valid {
                return Err(DecodeError::InvalidUtf16 { line: self.line }.into());
            }
            if self.input.is_empty() && !self.is_at_end {
                self.fill()?;
            }
            let Some(decoder) = &mut self.decoder else {
                break;
            };
            let (text, is_valid) = decode_chunk(decoder, &self.input, self.is_at_end);
            // A decoder must not be used after its last chunk.
            self.decoder.take_if(|_| self.is_at_end);
            self.is_valid = is_valid;
            self.input.clear();
            self.line += text.matches('\n').count();
            self.output.extend(text.as_bytes());
        }
        Ok(())
    }
}

impl<R: Read> Read for Utf8Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let encoding = match self.encoding {
            Some(encoding) => encoding,
            None => self.start()?,
        };
        if self.output.is_empty() {
            match encoding {
                Encoding::Utf8 if self.is_at_end => {}
                Encoding::Utf8 => return self.source.read(buffer),
                Encoding::Utf16(_) => self.convert()?,
                Encoding::Utf32 => return Err(DecodeError::Utf32.into()),
            }
        }
        self.output.read(buffer)
    }
}

/// The lines of a text stream without their LF or CRLF. A line that is not text is an error.
pub fn read_lines(source: impl Read) -> impl Iterator<Item = io::Result<String>> {
    let lines = BufReader::new(Utf8Reader::new(source)).split(b'\n');
    lines.zip(1..).map(|(bytes, number)| {
        let bytes = bytes?;
        let line = utf8(&bytes, number)?;
        Ok(line.strip_suffix('\r').unwrap_or(line).to_owned())
    })
}

/// Prepares a PEM file for a strict parser, which would skip a section whose first line is indented
/// or starts with a BOM, as in concatenated files. Comments may have any encoding.
///
/// # Errors
/// The file is UTF-32 or damaged UTF-16.
pub fn normalize_pem(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut converted = Vec::new();
    Utf8Reader::new(bytes).read_to_end(&mut converted)?;
    let text = String::from_utf8_lossy(&converted).replace(BOM, "\n");
    let text = text.replace("----------", "-----\n-----");
    let lines = text.split(['\r', '\n']).map(str::trim);
    let lines = lines.filter(|line| !line.is_empty());
    Ok(lines.flat_map(|line| line.bytes().chain(*b"\n")).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::tests::encodings;

    fn converted(source: impl Read) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        Utf8Reader::new(source).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    #[test]
    fn every_encoding_gives_the_same_bytes_wherever_a_read_ends() {
        let text = "first order\r\n\nbüro 🦀\nlast";
        for bytes in encodings(text) {
            for at in 0..bytes.len() {
                let (head, tail) = bytes.split_at(at);
                let read = converted(head.chain(tail)).unwrap();
                assert_eq!(read, text.as_bytes(), "{bytes:x?} split at {at}");
            }
        }
        let long = "a long line 🦀\n".repeat(1000);
        for bytes in encodings(&long) {
            assert_eq!(converted(&bytes[..]).unwrap(), long.as_bytes());
        }
    }

    #[test]
    fn binary_lines_pass_through() {
        for bytes in [
            &b"caf\xe9\n"[..],
            b"\xff\xfe raw\n",
            b"\xff\xfe\n",
            b"\xff\xfe\x00\x01\n\xfe\xff\n",
            b"\xff\xfe\xfd",
            b"a\0b\0\n",
            b"abcd\0\n",
            b"\0\n",
            b"\0\x01\x02\x03",
        ] {
            assert_eq!(converted(bytes).unwrap(), bytes);
        }
    }

    #[test]
    fn payloads_are_converted_only_with_a_line_feed_or_a_bom_before_text() {
        let read = |bytes: &[u8]| {
            let mut read = Vec::new();
            let mut reader = Utf8Reader::for_payloads(bytes, |_what| {});
            reader.read_to_end(&mut read).map(|_count| read)
        };
        for bytes in [
            &b"a\0b\0c\0d\0"[..],
            b"\xff\xfe\x01\x02",
            b"\x10\0\0\0\x20\0\0\0",
        ] {
            for bytes in [bytes.to_vec(), [bytes, b"\n", bytes, b"\n"].concat()] {
                assert_eq!(read(&bytes).unwrap(), bytes);
            }
        }
        for bytes in encodings("one\r\ntwo") {
            assert_eq!(read(&bytes).unwrap(), b"one\r\ntwo");
        }
        assert_eq!(read(b"\xff\xfea\0").unwrap(), b"a");
        read(b"a\0\0\0\n\0\0\0").unwrap_err();
    }

    #[test]
    fn the_first_line_is_returned_without_reading_further() {
        struct Blocked;
        impl Read for Blocked {
            fn read(&mut self, _buffer: &mut [u8]) -> io::Result<usize> {
                Err(io::ErrorKind::WouldBlock.into())
            }
        }
        for bytes in encodings("pw\r\n") {
            let mut lines = read_lines(bytes.as_slice().chain(Blocked));
            assert_eq!(lines.next().unwrap().unwrap(), "pw");
        }
    }

    #[test]
    fn a_line_that_is_not_text_is_named() {
        for (bytes, said) in [
            (&b"a\nb\xfc\n"[..], "not UTF-8 at line 2, column 2"),
            (b"\xff\xfea\0\n\0b", "UTF-16, but is damaged at line 2"),
            (b"\xff\xfe\0\0a\0\0\0\n\0\0\0", "UTF-32"),
        ] {
            let error = read_lines(bytes).find_map(Result::err).unwrap();
            assert!(error.to_string().contains(said), "{error}");
        }
    }

    #[test]
    fn concatenated_and_indented_pem_keeps_every_section() {
        let clean = "-----BEGIN A-----\nAA==\n-----END A-----\n";
        let saved = "  -----BEGIN A----- \r\n  AA==\r\n\r\n  -----END A-----";
        let cut = clean.trim_end();
        for bytes in encodings(&format!("{saved}{BOM}{cut}{clean}")) {
            assert_eq!(normalize_pem(&bytes).unwrap(), clean.repeat(3).as_bytes());
        }
    }
}

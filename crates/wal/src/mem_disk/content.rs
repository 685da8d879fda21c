//! The bytes of a file.

/// The zeros at the end take no memory, because most of a preallocated file is never written.
#[derive(Clone, Default)]
pub(super) struct Content {
    /// The first bytes, at most `len`. The rest of the file reads as zeros.
    start: Vec<u8>,
    len: usize,
}

impl Content {
    pub(super) fn new(bytes: &[u8]) -> Self {
        const ZEROS: &[u8] = &[0; 4096];
        let mut start = bytes;
        while let Some(rest) = start.strip_suffix(ZEROS) {
            start = rest;
        }
        Self {
            start: start.to_vec(),
            len: bytes.len(),
        }
    }

    pub(super) const fn len(&self) -> usize {
        self.len
    }

    pub(super) fn set_len(&mut self, len: usize) {
        self.start.truncate(len);
        self.len = len;
    }

    pub(super) fn to_vec(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.len];
        self.read(0, &mut bytes);
        bytes
    }

    /// Returns the number of bytes read.
    pub(super) fn read(&self, offset: usize, into: &mut [u8]) -> usize {
        let count = self.len.saturating_sub(offset).min(into.len());
        let stored = self.start.get(offset..).unwrap_or_default();
        let (stored, _) = stored.split_at(stored.len().min(count));
        let (start, zeros) = into.split_at_mut(count).0.split_at_mut(stored.len());
        start.copy_from_slice(stored);
        zeros.fill(0);
        count
    }

    /// Writes as much as lies within the length.
    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        let room = self.len.saturating_sub(offset);
        let (bytes, _) = bytes.split_at(bytes.len().min(room));
        if bytes.is_empty() {
            return;
        }
        let end = offset + bytes.len();
        self.start.resize(self.start.len().max(end), 0);
        if let Some(into) = self.start.get_mut(offset..end) {
            into.copy_from_slice(bytes);
        }
    }

    pub(super) fn flip_bit(&mut self, offset: usize) {
        let mut byte = [0];
        self.read(offset, &mut byte);
        self.write(offset, &byte.map(|it| it ^ 1));
    }
}

#[cfg(test)]
mod tests {
    use super::super::state::Random;
    use super::Content;
    use crate::lsn::in_memory;

    #[test]
    fn behaves_like_a_vector() {
        for seed in 0..200 {
            let mut random = Random::new(seed);
            let mut below = |bound| in_memory(random.below(bound));
            let mut model = [vec![1; below(8)], vec![0; below(9_000)]].concat();
            let mut content = Content::new(&model);
            for step in 2..12 {
                let offset = below(10_000);
                let rest = model.iter_mut().skip(offset);
                match below(3) {
                    0 => {
                        let bytes = vec![step; below(600)];
                        rest.take(bytes.len()).for_each(|it| *it = step);
                        content.write(offset, &bytes);
                    }
                    1 => {
                        rest.take(1).for_each(|it| *it ^= 1);
                        content.flip_bit(offset);
                    }
                    _ => {
                        model.resize(offset, 0);
                        content.set_len(offset);
                    }
                }
                let from = offset.saturating_sub(50);
                let mut read = vec![u8::MAX; 700];
                let count = content.read(from, &mut read);
                let expected = model.iter().skip(from).take(read.len());
                assert!(read.iter().take(count).eq(expected), "seed {seed}");
                assert_eq!(content.to_vec(), model, "seed {seed}");
            }
        }
    }
}

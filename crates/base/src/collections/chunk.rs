//! The elements of a [`SparseVec`](super::SparseVec) in one range of indexes.

#![expect(clippy::indexing_slicing, reason = "offsets are below `CHUNK`")]

pub(super) const CHUNK: usize = 1024;
const WORDS: usize = CHUNK / 64;

/// An array for the low offsets, and a packed list for the elements above them.
#[derive(Debug)]
pub(super) struct Chunk<T> {
    dense: Box<[Option<T>]>,
    /// One bit for each vacant offset of `dense`.
    vacant: Box<[u64]>,
    /// One bit for each word of `vacant` that is not zero.
    vacant_words: u16,
    len: u16,
    packed: Option<Box<Packed<T>>>,
}

impl<T> Default for Chunk<T> {
    fn default() -> Self {
        Self {
            dense: Box::default(),
            vacant: Box::default(),
            vacant_words: 0,
            len: 0,
            packed: None,
        }
    }
}

impl<T> Chunk<T> {
    pub(super) const fn len(&self) -> usize {
        self.len as usize
    }

    pub(super) const fn dense_len(&self) -> usize {
        self.dense.len()
    }

    pub(super) fn capacity(&self) -> usize {
        self.dense.len() + self.packed.as_ref().map_or(0, |it| it.values.capacity())
    }

    #[inline]
    pub(super) fn get(&self, offset: usize) -> Option<&T> {
        match self.dense.get(offset) {
            Some(value) => value.as_ref(),
            None => self.packed.as_ref()?.get(offset),
        }
    }

    #[inline]
    pub(super) fn get_mut(&mut self, offset: usize) -> Option<&mut T> {
        match self.dense.get_mut(offset) {
            Some(value) => value.as_mut(),
            None => self.packed.as_mut()?.cell_mut(offset)?.as_mut(),
        }
    }

    /// The lowest offset without an element; `CHUNK` if the chunk is full.
    #[inline]
    pub(super) fn first_vacant(&self) -> usize {
        let word = self.vacant_words.trailing_zeros() as usize;
        match self.vacant.get(word) {
            Some(bits) => word * 64 + bits.trailing_zeros() as usize,
            None => (self.dense.len()..CHUNK)
                .find(|it| self.get(*it).is_none())
                .unwrap_or(CHUNK),
        }
    }

    #[inline]
    pub(super) fn insert(&mut self, offset: usize, value: T) -> Option<T> {
        let cell = if let Some(cell) = self.dense.get_mut(offset) {
            let word = &mut self.vacant[offset / 64];
            *word &= !bit(offset);
            if *word == 0 {
                self.vacant_words &= !(1 << (offset / 64));
            }
            cell
        } else {
            self.packed_cell(offset)
        };
        let old = cell.replace(value);
        self.len += u16::from(old.is_none());
        old
    }

    /// Finds or adds the cell of an offset above the array.
    #[cold]
    pub(super) fn packed_cell(&mut self, offset: usize) -> &mut Option<T> {
        let new = || Packed::new([0; WORDS], Vec::new());
        self.packed.get_or_insert_with(new).add_cell(offset)
    }

    #[inline]
    pub(super) fn remove(&mut self, offset: usize) -> Option<T> {
        let cell = if let Some(cell) = self.dense.get_mut(offset) {
            self.vacant[offset / 64] |= bit(offset);
            self.vacant_words |= 1 << (offset / 64);
            cell
        } else {
            self.packed.as_mut()?.cell_mut(offset)?
        };
        self.len -= u16::from(cell.is_some());
        cell.take()
    }

    /// Frees all unused capacity.
    pub(super) fn compact(&mut self) {
        self.resize(self.first_vacant());
    }

    /// Gives the array `dense_len` offsets, and packs the elements above them.
    pub(super) fn resize(&mut self, dense_len: usize) {
        let mut dense = core::mem::take(&mut self.dense).into_vec();
        let kept = dense_len.min(dense.len());
        let (mut offsets, mut values) = ([0; WORDS], Vec::new());
        let mut pack = |offset: usize, value: Option<T>| {
            if value.is_some() {
                offsets[offset / 64] |= bit(offset);
                values.push(value);
            }
        };
        for (offset, value) in (kept..).zip(dense.drain(kept..)) {
            pack(offset, value);
        }
        dense.reserve_exact(dense_len - kept);
        dense.resize_with(dense_len, || None);
        for (offset, value) in self
            .packed
            .take()
            .into_iter()
            .flat_map(|it| it.into_cells())
        {
            match dense.get_mut(offset) {
                Some(cell) => *cell = value,
                None => pack(offset, value),
            }
        }
        values.shrink_to_fit();
        self.packed = (!values.is_empty()).then(|| Packed::new(offsets, values));
        let vacancies = |cells: &[Option<T>]| {
            (cells.iter().rev()).fold(0, |bits, it| bits << 1 | u64::from(it.is_none()))
        };
        self.vacant = dense.chunks(64).map(vacancies).collect();
        let words = self.vacant.iter().rev();
        self.vacant_words = words.fold(0, |bits, it| bits << 1 | u16::from(*it != 0));
        self.dense = dense.into();
    }
}

/// Cells in the order of their offsets. A removal leaves its cell, so that it moves no others.
#[derive(Debug)]
struct Packed<T> {
    /// One bit for each offset that has a cell.
    offsets: [u64; WORDS],
    /// For each word of `offsets`, the number of cells before it.
    ranks: [u16; WORDS],
    values: Vec<Option<T>>,
}

impl<T> Packed<T> {
    #[expect(clippy::cast_possible_truncation, reason = "a word has 64 bits")]
    fn new(offsets: [u64; WORDS], values: Vec<Option<T>>) -> Box<Self> {
        let mut ranks = [0; WORDS];
        for word in 1..WORDS {
            ranks[word] = ranks[word - 1] + offsets[word - 1].count_ones() as u16;
        }
        Box::new(Self {
            offsets,
            ranks,
            values,
        })
    }

    /// The index of an offset's cell, or else the index that the cell would have.
    #[inline]
    const fn search(&self, offset: usize) -> Result<usize, usize> {
        let word = self.offsets[offset / 64];
        let lower = (word & (bit(offset) - 1)).count_ones();
        let index = self.ranks[offset / 64] as usize + lower as usize;
        match word & bit(offset) {
            0 => Err(index),
            _ => Ok(index),
        }
    }

    #[cold]
    fn get(&self, offset: usize) -> Option<&T> {
        self.values.get(self.search(offset).ok()?)?.as_ref()
    }

    #[cold]
    fn cell_mut(&mut self, offset: usize) -> Option<&mut Option<T>> {
        let index = self.search(offset).ok()?;
        self.values.get_mut(index)
    }

    fn add_cell(&mut self, offset: usize) -> &mut Option<T> {
        let index = self.search(offset).unwrap_or_else(|index| {
            if self.values.len() == self.values.capacity() {
                self.values.reserve_exact(self.values.len() / 2 + 1);
            }
            self.values.insert(index, None);
            self.offsets[offset / 64] |= bit(offset);
            for rank in &mut self.ranks[offset / 64 + 1..] {
                *rank += 1;
            }
            index
        });
        &mut self.values[index]
    }

    fn into_cells(self) -> impl Iterator<Item = (usize, Option<T>)> {
        let words = self.offsets.into_iter().enumerate();
        let offsets = words.flat_map(|(word, mut bits)| {
            (0..bits.count_ones()).map(move |_| {
                let lowest = bits.trailing_zeros() as usize;
                bits &= bits - 1;
                word * 64 + lowest
            })
        });
        offsets.zip(self.values)
    }
}

#[inline]
const fn bit(offset: usize) -> u64 {
    1 << (offset % 64)
}

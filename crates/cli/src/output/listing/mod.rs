//! The output of every `list` command: a table or JSON, filtered and sorted by the table's columns.

mod selection;

use std::{collections::BTreeSet, iter};

use serde_json::Value;
use tanda_text::durations;

use crate::{
    failure::Failure,
    output::Output,
    text::{Table, grouped},
};
pub(crate) use selection::Selection;

/// Objects, each as JSON and as rows of a table.
pub(crate) struct Listing {
    texts: &'static [&'static str],
    numbers: &'static [&'static str],
    objects: Vec<Value>,
    rows: Vec<Row>,
}

struct Row {
    /// The index in [`Listing::objects`].
    object: usize,
    cells: Vec<Cell>,
}

/// Cells sort by their exact numbers, since the text may be rounded.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cell {
    number: Option<i128>,
    text: String,
}

impl Listing {
    /// Takes the headings of the text columns, which come first, and of the number columns.
    pub(crate) const fn new(
        texts: &'static [&'static str],
        numbers: &'static [&'static str],
    ) -> Self {
        Self {
            texts,
            numbers,
            objects: Vec::new(),
            rows: Vec::new(),
        }
    }

    /// Adds an object with one row.
    pub(crate) fn add(&mut self, object: Value, cells: impl IntoIterator<Item: Into<Cell>>) {
        self.add_rows(object, [cells.into_iter().map(Into::into).collect()]);
    }

    /// Adds an object with any number of rows. Missing cells are dashes.
    pub(crate) fn add_rows(&mut self, object: Value, rows: impl IntoIterator<Item = Vec<Cell>>) {
        for mut cells in rows {
            cells.resize(self.headings().count(), None.into());
            self.rows.push(Row {
                object: self.objects.len(),
                cells,
            });
        }
        self.objects.push(object);
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    pub(crate) fn print(&self, selection: &Selection, is_json: bool) -> Result<(), Failure> {
        let mut out = Output::new();
        if is_json {
            out.document(&self.json(selection)?)?;
        } else {
            out.table(&self.table(selection)?)?;
        }
        out.flush()
    }

    /// Prints the only object for a `show` command, with a line for each column and for `more`.
    pub(crate) fn show(&self, more: &[(&str, String)], is_json: bool) -> Result<(), Failure> {
        let mut out = Output::new();
        if is_json {
            self.objects.iter().try_for_each(|it| out.document(it))?;
            return out.flush();
        }
        let texts = self.rows.iter().flat_map(|it| &it.cells).map(|it| &it.text);
        let more = more.iter().map(|(label, text)| (*label, text));
        for (label, text) in iter::zip(self.headings(), texts).chain(more) {
            out.line(format!("{:<22}{text}", label.to_lowercase()).trim_end())?;
        }
        out.flush()
    }

    /// The objects of the selected rows.
    pub(crate) fn json(&self, selection: &Selection) -> Result<Value, Failure> {
        if !selection.is_given() {
            return Ok(self.objects.clone().into());
        }
        let mut seen = BTreeSet::new();
        let rows = selection
            .apply(self)?
            .into_iter()
            .filter(|it| seen.insert(it.object));
        Ok(rows
            .filter_map(|it| self.objects.get(it.object).cloned())
            .collect())
    }

    pub(crate) fn table(&self, selection: &Selection) -> Result<Table, Failure> {
        let mut table = Table::new(self.texts, self.numbers);
        for row in selection.apply(self)? {
            table.row(row.cells.iter().map(|it| it.text.clone()));
        }
        table.omit_single_node();
        Ok(table)
    }

    fn headings(&self) -> impl Iterator<Item = &str> {
        self.texts.iter().chain(self.numbers).copied()
    }
}

impl Cell {
    pub(crate) fn number(number: impl Into<i128>, text: String) -> Self {
        Self {
            number: Some(number.into()),
            text,
        }
    }

    /// A cell of the column `AGE` or `OLDEST`.
    pub(crate) fn age(ms: u64) -> Self {
        Self::number(ms, durations::rough(ms))
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self { number: None, text }
    }
}

impl From<u64> for Cell {
    fn from(count: u64) -> Self {
        Self::number(count, grouped(count))
    }
}

impl From<Option<u64>> for Cell {
    fn from(count: Option<u64>) -> Self {
        count.map_or_else(|| "-".to_owned().into(), Self::from)
    }
}

/// A row of texts and then numbers.
pub(crate) fn cells(
    texts: impl IntoIterator<Item = String>,
    numbers: impl IntoIterator<Item: Into<Cell>>,
) -> Vec<Cell> {
    let numbers = numbers.into_iter().map(Into::into);
    texts.into_iter().map(Cell::from).chain(numbers).collect()
}

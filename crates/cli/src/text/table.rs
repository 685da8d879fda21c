//! Plain-text tables with aligned columns and right-aligned numbers.

use tanda_text::escape_controls;
pub(crate) use tanda_text::{counted, grouped};

/// Column alignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Left,
    Right,
}

#[derive(Debug)]
pub(crate) struct Table {
    sides: Vec<Side>,
    rows: Vec<Vec<String>>,
}

/// Column separator.
const GAP: &str = "  ";

impl Table {
    /// Takes the headings of the text columns, which come first, and of the number columns.
    pub(crate) fn new(texts: &[&str], numbers: &[&str]) -> Self {
        let side = |side, names: &[&str]| names.iter().map(|_| side).collect::<Vec<_>>();
        let heading = texts.iter().chain(numbers).map(|name| (*name).to_owned());
        Self {
            sides: [side(Side::Left, texts), side(Side::Right, numbers)].concat(),
            rows: vec![heading.collect()],
        }
    }

    pub(crate) fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        // Escape now, so that widths are measured on the printed text.
        let escaped = |cell: String| escape_controls(&cell).into_owned();
        self.rows.push(cells.into_iter().map(escaped).collect());
    }

    /// Adds the row of an unavailable queue, whose numbers are unknown.
    pub(crate) fn unavailable_row(&mut self, names: impl IntoIterator<Item = String>) {
        let numbers = std::iter::once("unavailable").chain(std::iter::repeat("-"));
        let cells = names.into_iter().chain(numbers.map(str::to_owned));
        self.row(cells.take(self.sides.len()));
    }

    /// Removes the column `NODE` unless it names the nodes of a cluster, such as `tanda@2`.
    pub(crate) fn omit_single_node(&mut self) {
        let heading = self.rows.first();
        let Some(column) = heading.and_then(|row| row.iter().position(|it| it == "NODE")) else {
            return;
        };
        let is_single = |row: &Vec<String>| row.get(column).is_some_and(|it| !it.contains('@'));
        if self.rows.iter().all(is_single) {
            self.sides.remove(column);
            self.rows
                .iter_mut()
                .for_each(|row| drop(row.remove(column)));
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.rows.len() == 1
    }

    fn width(&self, column: usize) -> usize {
        let cells = self.rows.iter().filter_map(|row| row.get(column));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    }

    /// The heading and the rows, without line endings.
    pub(crate) fn lines(&self) -> Vec<String> {
        let widths: Vec<usize> = (0..self.sides.len()).map(|at| self.width(at)).collect();
        let mut lines = Vec::new();
        for row in &self.rows {
            let mut line = String::new();
            for ((cell, side), width) in row.iter().zip(&self.sides).zip(&widths) {
                if !line.is_empty() {
                    line.push_str(GAP);
                }
                line.push_str(&match side {
                    Side::Left => format!("{cell:<width$}"),
                    Side::Right => format!("{cell:>width$}"),
                });
            }
            lines.push(line.trim_end().to_owned());
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_left_aligned_and_numbers_right_aligned() {
        let mut table = Table::new(&["QUEUE", "X"], &["WAITING"]);
        table.row(["größe", "a", "7"].map(str::to_owned));
        table.row(["orders.eu", "", "12,345,678"].map(str::to_owned));
        assert_eq!(
            table.lines().join("\n"),
            "QUEUE      X     WAITING\n\
             größe      a           7\n\
             orders.eu     12,345,678"
        );
    }

    #[test]
    fn an_empty_table_is_its_heading() {
        assert_eq!(
            Table::new(&["QUEUE"], &["WAITING"]).lines(),
            ["QUEUE  WAITING"]
        );
    }

    #[test]
    fn thousands_are_grouped() {
        let cases = [
            (0, "0"),
            (999, "999"),
            (1_000, "1,000"),
            (1_234_567, "1,234,567"),
        ];
        for (number, text) in cases {
            assert_eq!(grouped(number), text);
        }
        assert_eq!(counted(1, "message"), "1 message");
        assert_eq!(counted(0, "message"), "0 messages");
    }
}

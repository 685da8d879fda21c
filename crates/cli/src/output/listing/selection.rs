//! The flags that filter and sort a list.

use std::cmp::Ordering::{self, Equal, Greater, Less};

use clap::Args;

use super::{Cell, Listing, Row};
use crate::failure::Failure;

/// Each operator with the results that it accepts; `None` searches for the text.
const OPERATORS: [(&str, Option<&[Ordering]>); 8] = [
    ("!=", Some(&[Less, Greater])),
    (">=", Some(&[Greater, Equal])),
    ("<=", Some(&[Less, Equal])),
    ("==", Some(&[Equal])),
    ("=", Some(&[Equal])),
    (">", Some(&[Greater])),
    ("<", Some(&[Less])),
    ("~", None),
];

#[derive(Args, Debug, Default, PartialEq, Eq)]
#[command(next_help_heading = "List")]
pub(crate) struct Selection {
    /// Only rows whose name contains this text, or that meet a condition on a column, like
    /// 'waiting>0'. The operators are =, !=, <, <=, >, >= and ~ (contains); may be repeated
    #[arg(long, value_name = "CONDITION")]
    filter: Vec<String>,
    /// Sort by these comma-separated columns, in ascending order
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    sort: Vec<String>,
    /// Reverse the order
    #[arg(long)]
    reverse: bool,
    /// Print only the first N rows
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
}

impl Selection {
    pub(crate) fn is_given(&self) -> bool {
        *self != Self::default()
    }

    pub(super) fn apply<'a>(&self, listing: &'a Listing) -> Result<Vec<&'a Row>, Failure> {
        let mut rows: Vec<_> = listing.rows.iter().collect();
        for text in &self.filter {
            let filter = Filter::parse(text, listing)?;
            rows.retain(|row| {
                row.cells
                    .get(filter.column)
                    .is_some_and(|it| filter.accepts(it))
            });
        }
        for name in self.sort.iter().rev() {
            let column = column(listing, name)?;
            rows.sort_by_key(|&row| row.cells.get(column));
        }
        if self.reverse {
            rows.reverse();
        }
        rows.truncate(self.limit.unwrap_or(usize::MAX));
        Ok(rows)
    }
}

struct Filter<'a> {
    column: usize,
    is_numeric: bool,
    accepted: Option<&'static [Ordering]>,
    text: &'a str,
    number: Option<i128>,
}

impl<'a> Filter<'a> {
    fn parse(condition: &'a str, listing: &Listing) -> Result<Self, Failure> {
        let splits = OPERATORS
            .iter()
            .filter_map(|&(operator, accepted)| Some((condition.split_once(operator)?, accepted)));
        let first = splits.min_by_key(|((name, _), _)| name.len());
        let ((name, text), accepted) = first.unwrap_or((("name", condition), None));
        let (column, text) = (column(listing, name)?, text.trim());
        let (number, expected) = match listing.headings().nth(column) {
            Some("AGE" | "OLDEST" | "HOUR" | "DAY") => (
                crate::text::parse_ms(text).ok().map(i128::from),
                "a duration, like 5min",
            ),
            _ => (text.replace(',', "").parse().ok(), "a whole number"),
        };
        let is_numeric = column >= listing.texts.len();
        if is_numeric && accepted.is_some() && number.is_none() {
            let problem =
                format!("cannot use the filter {condition:?}: {text:?} is not {expected}");
            return Err(Failure::Usage(problem));
        }
        Ok(Self {
            column,
            is_numeric,
            accepted,
            text,
            number,
        })
    }

    fn accepts(&self, cell: &Cell) -> bool {
        let Some(accepted) = self.accepted else {
            return cell.text.to_lowercase().contains(&self.text.to_lowercase());
        };
        match cell.number.zip(self.number) {
            Some((found, wanted)) => accepted.contains(&found.cmp(&wanted)),
            // An unknown count is not zero: `waiting=0` must not select an unavailable queue.
            None => !self.is_numeric && accepted.contains(&cell.text.as_str().cmp(self.text)),
        }
    }
}

/// Finds a column by its heading. `name` defaults to the first column.
fn column(listing: &Listing, name: &str) -> Result<usize, Failure> {
    let normal = |it: &str| {
        let name = it.trim().to_lowercase().replace([' ', '_'], "-");
        // Released names of columns.
        name.replace("fairness-key", "tenant")
            .replace("messages", "jobs")
    };
    let (all, wanted): (Vec<_>, _) = (listing.headings().map(normal).collect(), normal(name));
    let own_name = usize::from(listing.texts.starts_with(&["VHOST", "EXCHANGE"]));
    let found = all.iter().position(|it| *it == wanted);
    found
        .or_else(|| (wanted == "name").then_some(own_name))
        .ok_or_else(|| {
            let all = all.join(", ");
            Failure::Usage(format!(
                "this list has no column {name:?}; use one of {all}"
            ))
        })
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches};

    use super::*;
    use crate::output::cells;

    fn selected(flags: &str) -> Result<String, Failure> {
        let mut listing = Listing::new(&["QUEUE"], &["IN FLIGHT", "AGE"]);
        for (name, count, ms) in [("a=b", 1_000, 900), ("Ab", 9, 120_000), ("c", 9, 3_000)] {
            listing.add(
                name.into(),
                cells([name.to_owned()], [Cell::from(count), Cell::age(ms)]),
            );
        }
        listing.add("down".into(), ["down".to_owned()]);
        let command = Selection::augment_args(Command::new("list").no_binary_name(true));
        let matches = command.try_get_matches_from(flags.split(' ')).unwrap();
        let json = listing.json(&Selection::from_arg_matches(&matches).unwrap())?;
        Ok(serde_json::from_value::<Vec<String>>(json)
            .unwrap()
            .join(" "))
    }

    #[test]
    fn rows_are_filtered_and_sorted_by_exact_values() {
        for (flags, names) in [
            ("--filter a", "a=b Ab"),
            ("--filter name~=", "a=b"),
            ("--filter queue=a=b", "a=b"),
            ("--filter queue!=c --filter IN_FLIGHT<=9", "Ab"),
            ("--filter in-flight>=1,000", "a=b"),
            ("--filter in-flight<1", ""),
            ("--filter age>1s", "Ab c"),
            ("--sort in-flight,age", "down c Ab a=b"),
            ("--sort age --reverse --limit 2", "Ab c"),
        ] {
            assert_eq!(selected(flags).unwrap(), names, "{flags}");
        }
    }

    #[test]
    fn released_names_of_columns_remain() {
        let listing = Listing::new(&["NAME", "TENANT"], &["JOBS"]);
        assert_eq!(column(&listing, "fairness_key").unwrap(), 1);
        assert_eq!(column(&listing, "messages").unwrap(), 2);
    }

    #[test]
    fn wrong_columns_and_values_are_named() {
        for (flags, said) in [
            ("--sort size", "queue, in-flight, age"),
            ("--filter size>1", "\"size\""),
            ("--filter in-flight=many", "\"many\""),
            ("--filter age>5", "duration"),
        ] {
            assert!(
                selected(flags).unwrap_err().to_string().contains(said),
                "{flags}"
            );
        }
    }
}

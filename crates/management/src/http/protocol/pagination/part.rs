//! Pages of a list whose rows are spread over nodes. Each node filters and sorts its own rows, and
//! sends only those that can be on the requested page or before it.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tanda_api::topology::{Listing, Page};

use super::{Filter, Pages, Row, SortKey, sort_key};
use crate::http::protocol::Problem;

/// One node's part of a list.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Part {
    total_count: usize,
    filtered_count: usize,
    /// In ascending order.
    items: Vec<Item>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Item {
    key: SortKey<'static>,
    /// The order without `sort`, and among equal keys.
    rank: u64,
    /// `None` if the item cannot be on the page.
    json: Option<Box<RawValue>>,
}

/// Whether other nodes have rows of the list.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Spread {
    OneNode,
    SeveralNodes,
}

impl Part {
    pub(crate) fn of<R: Row>(
        mut pages: Pages,
        rows: &[R],
        rank: fn(&R) -> u64,
        spread: Spread,
    ) -> Result<Self, Problem> {
        let earlier = pages.page.map_or(0, |it| pages.size.saturating_mul(it - 1));
        pages.page = pages.page.map(|_| 1);
        pages.size = pages.size.saturating_add(earlier);
        let selected = pages.select(rows, R::name, R::alias, sort_key, |a, b| {
            rank(a).cmp(&rank(b))
        })?;
        let first = selected.items.iter().filter_map(|it| rows.get(*it));
        let items = first.enumerate().map(|(position, row)| Item {
            key: match pages.sort.as_deref() {
                None => SortKey::Missing,
                Some("name") => SortKey::from(row.name()).into_owned(),
                Some(path) => sort_key(row, path).into_owned(),
            },
            rank: rank(row),
            json: match spread {
                Spread::OneNode if position < earlier => None,
                Spread::OneNode | Spread::SeveralNodes => pages.encode(row),
            },
        });
        let mut items: Vec<_> = items.collect();
        if pages.is_reversed {
            items.reverse();
        }
        Ok(Self {
            total_count: selected.total_count,
            filtered_count: selected.filtered_count,
            items,
        })
    }

    /// `pages` has the same options as for each part.
    pub(crate) fn merge(
        mut pages: Pages,
        parts: impl Iterator<Item = Self>,
    ) -> Result<Listing<Box<RawValue>>, Problem> {
        let (mut items, mut total_count, mut filtered_count) = (Vec::new(), 0, 0);
        for part in parts {
            total_count = part.total_count.saturating_add(total_count);
            filtered_count = part.filtered_count.saturating_add(filtered_count);
            items.extend(part.items);
        }
        (pages.filter, pages.sort) = (Filter::All, Some("key".to_owned()));
        let by_rank = |a: &Item, b: &Item| a.rank.cmp(&b.rank);
        let page = Page {
            total_count,
            filtered_count,
            page_count: filtered_count.div_ceil(pages.size),
            ..pages.select(&items, |_| "", |_| None, |it, _| it.key.clone(), by_rank)?
        };
        Ok(pages.listing(page, |index| items.get_mut(index)?.json.take()))
    }
}

#[cfg(test)]
mod tests {
    use std::cmp::Ordering;

    use serde_json::{Value, json};

    use super::*;

    struct Numbered(u64, String);

    fn rank(row: &Numbered) -> u64 {
        row.0 % 4
    }

    impl Row for Numbered {
        type Json = Value;

        fn name(&self) -> &str {
            &self.1
        }

        fn json(&self) -> Value {
            json!({"name": self.1, "size": self.0 % 3, "number": self.0})
        }

        fn default_order(&self, other: &Self) -> Ordering {
            rank(self).cmp(&rank(other))
        }
    }

    fn assert_merges(query: &str) {
        let rows: Vec<_> = (0..40)
            .map(|n| Numbered(n, format!("{}", n % 23)))
            .collect();
        let pages = || Pages::read(Some(query)).unwrap();
        let whole = json!(pages().rows(&rows).map_err(|it| it.to_string()));
        for (per_node, spread) in [(40, Spread::OneNode), (18, Spread::SeveralNodes)] {
            let parts = rows.chunks(per_node).map(|rows| {
                let part = Part::of(pages(), rows, rank, spread).unwrap();
                serde_json::from_slice(&serde_json::to_vec(&part).unwrap()).unwrap()
            });
            let merged = Part::merge(pages(), parts).map_err(|it| it.to_string());
            assert_eq!(json!(merged), whole, "{query}");
        }
    }

    #[test]
    fn merged_parts_equal_the_list_of_all_rows() {
        let last = format!("page={}", usize::MAX);
        for page in ["", "page=1", "page=2", "page=14", "page=15", &last] {
            for options in [
                "",
                "sort=name",
                "sort=size&columns=number",
                "name=1",
                "name=x",
            ] {
                for order in ["", "sort_reverse=true"] {
                    assert_merges(&format!("{page}&page_size=3&{options}&{order}"));
                }
            }
        }
    }

    #[test]
    fn a_part_ends_with_the_requested_page() {
        let rows: Vec<_> = (0..1000).map(|n| Numbered(n, String::new())).collect();
        let pages = Pages::read(Some("page=2&page_size=10")).unwrap();
        let part = Part::of(pages, &rows, rank, Spread::SeveralNodes).unwrap();
        assert_eq!((part.total_count, part.items.len()), (1000, 20));
    }
}

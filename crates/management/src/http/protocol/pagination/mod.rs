//! The options that every list takes, as in RabbitMQ's management API: filter, order, page and
//! columns.

mod columns;
mod filter;
mod part;
mod query;
mod sort_key;
#[cfg(test)]
mod tests;

use std::cmp::Ordering;

use serde::Serialize;
use serde_json::{
    json,
    value::{RawValue, to_raw_value},
};
use tanda_api::topology::{Listing, Page};

use self::filter::Filter;
pub(crate) use self::{
    columns::Columns,
    part::{Part, Spread},
    query::{Query, bad_query},
    sort_key::SortKey,
};
use super::{Parameter, problem::Problem};

/// The parameters that [`Pages`] reads, for `Route::query`.
pub(crate) const LIST_OPTIONS: &[Parameter] = &[
    (
        "page",
        "The page to return, from 1; without it, the whole list",
    ),
    ("page_size", "Items per page, at most 500; 100 by default"),
    (
        "name",
        "Keeps the items whose name contains this text, ignoring case",
    ),
    ("use_regex", "If true, name is a regular expression"),
    ("sort", "The dotted path of the field to sort by"),
    ("sort_reverse", "If true, reverses the order"),
    (
        "columns",
        "The dotted paths of the fields to return, separated by commas",
    ),
];

/// Maximum page size; `PAGE_SIZE` is the default.
const PAGE_SIZE_MAX: usize = 500;
const PAGE_SIZE: usize = 100;

/// An item of a long list, which is converted only if it is on the requested page.
pub(crate) trait Row {
    type Json: Serialize;

    fn name(&self) -> &str;

    /// A second name, which the filter also searches.
    fn alias(&self) -> Option<String> {
        None
    }

    fn json(&self) -> Self::Json;

    /// The field at `path`, if that is cheaper than converting the row.
    fn sort_key(&self, _path: &str) -> Option<SortKey<'_>> {
        None
    }

    /// The order without `sort`, and among equal keys.
    fn default_order(&self, _other: &Self) -> Ordering {
        Ordering::Equal
    }
}

/// The options of a list.
#[derive(Debug)]
pub(crate) struct Pages {
    page: Option<usize>,
    size: usize,
    filter: Filter,
    sort: Option<String>,
    is_reversed: bool,
    columns: Option<Columns>,
}

impl Pages {
    pub(crate) fn read(query: Option<&str>) -> Result<Self, Problem> {
        let query = Query::read(query)?;
        let size = query.number("page_size")?.unwrap_or(PAGE_SIZE);
        if size > PAGE_SIZE_MAX {
            return Err(bad_query(format!(
                "page_size is {size}, but the maximum is {PAGE_SIZE_MAX}"
            )));
        }
        let sort = query.text("sort").filter(|it| !it.is_empty());
        Ok(Self {
            page: query.number("page")?,
            size,
            filter: Filter::read(&query)?,
            sort: sort.map(str::to_owned),
            is_reversed: query.is("sort_reverse")?,
            columns: Columns::read(&query),
        })
    }

    /// Applies the options to a short list. Items that compare equal keep their order.
    pub(crate) fn of<T: Serialize>(
        &self,
        all: Vec<T>,
        name: fn(&T) -> &str,
    ) -> Result<Listing<T>, Problem> {
        let selected = self.select(
            &all,
            name,
            |_| None,
            |it, path| SortKey::at(it, path),
            |_, _| Ordering::Equal,
        )?;
        let mut all: Vec<_> = all.into_iter().map(Some).collect();
        Ok(self.convert(selected, |index| all.get_mut(index)?.take()))
    }

    /// Applies the options to a long list. Rows that compare equal keep their order.
    ///
    /// Each row becomes text at once, because its arguments can take far more memory as a tree.
    pub(crate) fn rows<R: Row>(&self, all: &[R]) -> Result<Listing<Box<RawValue>>, Problem> {
        let selected = self.select(all, R::name, R::alias, sort_key, R::default_order)?;
        Ok(self.listing(selected, |index| self.encode(all.get(index)?)))
    }

    fn encode(&self, row: &impl Row) -> Option<Box<RawValue>> {
        match &self.columns {
            Some(columns) => to_raw_value(&columns.of(&row.json())).ok(),
            None => to_raw_value(&row.json()).ok(),
        }
    }

    /// The indexes of the items to return. Without `page`, they form one page.
    fn select<'a, T>(
        &self,
        all: &'a [T],
        name: fn(&T) -> &str,
        alias: fn(&T) -> Option<String>,
        key: impl Fn(&'a T, &str) -> SortKey<'a>,
        default_order: impl Fn(&T, &T) -> Ordering,
    ) -> Result<Page<usize>, Problem> {
        let passed = self.filter.apply(all, name, alias)?;
        let filtered = passed.len();
        let (page, size) = match self.page {
            Some(page) => (page, self.size),
            None => (1, filtered.max(1)),
        };
        let page_count = filtered.div_ceil(size);
        if page > page_count.max(1) {
            return Err(bad_query(format!(
                "page is {page}, but the last page is {}",
                page_count.max(1)
            )));
        }
        let keyed = passed.into_iter().map(|index| {
            let key = match (self.sort.as_deref(), all.get(index)) {
                (Some("name"), Some(item)) => name(item).into(),
                (Some(path), Some(item)) => key(item, path),
                _ => SortKey::Missing,
            };
            Keyed { key, index }
        });
        let order = |a: &Keyed<'_>, b: &Keyed<'_>| {
            let items = all.get(a.index).zip(all.get(b.index));
            let by_default = || items.map_or(Ordering::Equal, |(a, b)| default_order(a, b));
            let order = a
                .key
                .compare(&b.key)
                .then_with(by_default)
                .then(a.index.cmp(&b.index));
            if self.is_reversed {
                order.reverse()
            } else {
                order
            }
        };
        let items = sorted_range(keyed.collect(), (page - 1) * size, size, &order);
        Ok(Page {
            total_count: all.len(),
            filtered_count: filtered,
            item_count: items.len(),
            page,
            page_size: size,
            page_count,
            missing_nodes: Vec::new(),
            items,
        })
    }

    fn convert<T: Serialize>(
        &self,
        selected: Page<usize>,
        mut item: impl FnMut(usize) -> Option<T>,
    ) -> Listing<T> {
        match &self.columns {
            None => self.listing(selected, item),
            Some(columns) => {
                let listing = self.listing(selected, |index| Some(columns.of(&item(index)?)));
                Listing::Columns(json!(listing))
            }
        }
    }

    fn listing<T>(&self, page: Page<usize>, item: impl FnMut(usize) -> Option<T>) -> Listing<T> {
        let items = page.items.into_iter().filter_map(item).collect();
        if self.page.is_none() {
            return Listing::All(items);
        }
        Listing::Page(Page {
            total_count: page.total_count,
            filtered_count: page.filtered_count,
            item_count: page.item_count,
            page: page.page,
            page_size: page.page_size,
            page_count: page.page_count,
            missing_nodes: page.missing_nodes,
            items,
        })
    }
}

struct Keyed<'a> {
    key: SortKey<'a>,
    index: usize,
}

fn sort_key<'a>(row: &'a impl Row, path: &str) -> SortKey<'a> {
    let key = row.sort_key(path);
    key.unwrap_or_else(|| SortKey::at(&row.json(), path))
}

/// Sorts only the range that is returned.
fn sorted_range<'a>(
    mut keyed: Vec<Keyed<'a>>,
    start: usize,
    len: usize,
    order: &dyn Fn(&Keyed<'a>, &Keyed<'a>) -> Ordering,
) -> Vec<usize> {
    if start + len < keyed.len() {
        keyed.select_nth_unstable_by(start + len, order);
        keyed.truncate(start + len);
    }
    if start > 0 {
        keyed.select_nth_unstable_by(start, order);
        keyed.drain(..start);
    }
    keyed.sort_unstable_by(order);
    keyed.into_iter().map(|it| it.index).collect()
}

// A list of the management API, which the server filters, sorts and pages.

import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import type { Params, PathOf, Query, Reply } from "../api/client";
import { itemsOf, useApi } from "../api/polling";
import * as format from "../format";
import { setFilters, useFilters } from "../state/route";
import { Card } from "./layout";
import { Pager, Search } from "./paging";
import { Empty, Loaded } from "./status";
import { Table, type TableProps } from "./Table";

const PAGE_SIZE = 50;

type ItemOf<Listing> = Listing extends (infer Item)[] ? Item : never;

const setPage = (page: number) => setFilters({ page: page > 1 ? String(page) : "" });

/** The filter, order and page are in the URL, so a page can have only one such table. */
export function PagedTable<P extends PathOf<"get">>(
  props: TableProps<ItemOf<Reply<P>>> & {
    path: P;
    params: Params<P>;
    /** The singular name of an item. */
    noun: string;
    title?: string;
    query?: Query;
    toolbar?: ComponentChildren;
  },
) {
  type Item = ItemOf<Reply<P>>;
  const filters = useFilters();
  const { name = "", sort } = filters;
  const page = Math.max(Math.trunc(Number(filters.page)) || 1, 1);
  const order = sort ? { sort: sort.replace(/^-/, ""), reverse: sort.startsWith("-") } : undefined;
  const query = {
    ...props.query,
    page,
    page_size: PAGE_SIZE,
    name,
    sort: order?.sort,
    sort_reverse: order?.reverse,
  };
  const list = useApi(props.path, props.params, { query, everyMs: 3000 });
  const listing = list.data as Item[] | { items: Item[]; filtered_count: number } | undefined;
  const total = Array.isArray(listing) ? listing.length : (listing?.filtered_count ?? 0);
  const pages = Array.isArray(listing) ? 1 : Math.ceil(total / PAGE_SIZE);

  // The server refuses a page beyond the end, which happens when the list shrinks.
  const isBeyondEnd = list.error?.status === 400;
  useEffect(() => {
    if (isBeyondEnd) setPage(1);
  }, [isBeyondEnd]);

  return (
    <Card title={props.title} flush>
      <div class="toolbar">
        <Search
          label="Filter by name"
          value={name}
          onSearch={(text) => setFilters({ name: text, page: "" })}
        />
        {props.toolbar}
        {listing && <span class="muted">{format.plural(total, props.noun)}</span>}
      </div>
      <Loaded from={list}>
        {() => (
          <Table
            {...props}
            rows={itemsOf(listing)}
            order={order}
            onOrder={(it) => setFilters({ sort: (it.reverse ? "-" : "") + it.sort, page: "" })}
            empty={name ? <Empty icon="info" title={`No name contains “${name}”`} /> : props.empty}
          />
        )}
      </Loaded>
      <Pager
        label={`Page ${format.count(page)} of ${format.count(pages)}`}
        onPrevious={page > 1 ? () => setPage(page - 1) : undefined}
        onNext={page < pages ? () => setPage(page + 1) : undefined}
      />
    </Card>
  );
}

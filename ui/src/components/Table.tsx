import type { ComponentChildren } from "preact";

export interface Column<T> {
  /** Empty for the column of a row's buttons. */
  label: string;
  cell(row: T): ComponentChildren;
  numeric?: boolean;
  /** Hidden on narrow screens. */
  minor?: boolean;
  /** The field that the server sorts by. */
  sort?: string;
  /** The first click sorts in descending order, as for a numeric column. */
  descending?: boolean;
}

export interface Order {
  sort: string;
  reverse: boolean;
}

export interface TableProps<T> {
  /** A false entry is a column that does not apply. */
  columns: (Column<T> | false | undefined)[];
  rowKey(row: T): string;
  empty: ComponentChildren;
  /** A remark below the rows. */
  note?: ComponentChildren;
}

export function Table<T>(
  props: TableProps<T> & { rows: T[]; order?: Order; onOrder?(order: Order): void },
) {
  const { rows, order, onOrder } = props;
  if (rows.length === 0) return <>{props.empty}</>;
  const columns = props.columns.filter((column) => !!column);
  const heading = (column: Column<T>) => {
    const { label, sort, numeric = false, descending = numeric } = column;
    const isSorted = order && order.sort === sort;
    const direction = order?.reverse ? "descending" : "ascending";
    return (
      <th key={label} class={classOf(column)} aria-sort={isSorted ? direction : undefined}>
        {sort && onOrder ? (
          <button
            type="button"
            onClick={() => onOrder({ sort, reverse: isSorted ? !order.reverse : descending })}
          >
            {label}
          </button>
        ) : (
          label || <span class="visually-hidden">Actions</span>
        )}
      </th>
    );
  };
  return (
    <>
      <div class="table">
        <table>
          <thead>
            <tr>{columns.map(heading)}</tr>
          </thead>
          <tbody>
            {rows.map((row) => (
              <tr key={props.rowKey(row)}>
                {columns.map((column) => (
                  <td key={column.label} class={classOf(column)}>
                    {column.cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {props.note && <p class="note">{props.note}</p>}
    </>
  );
}

function classOf<T>({ label, numeric, minor }: Column<T>): string {
  return [numeric && "numeric", minor && "minor", !label && "buttons"].filter(Boolean).join(" ");
}

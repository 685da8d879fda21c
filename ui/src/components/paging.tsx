// Controls for lists that the server filters and pages.

import { useEffect, useRef, useState } from "preact/hooks";
import { IconButton } from "./Icon";

/** Reports its text once the user stops typing. */
export function Search(props: { label: string; value: string; onSearch(text: string): void }) {
  const timer = useRef(0);
  const [typed, setTyped] = useState<string>();
  useEffect(() => () => clearTimeout(timer.current), []);
  return (
    <input
      type="search"
      aria-label={props.label}
      placeholder={props.label}
      value={typed ?? props.value}
      onInput={({ currentTarget: { value } }) => {
        clearTimeout(timer.current);
        setTyped(value);
        timer.current = window.setTimeout(() => {
          props.onSearch(value);
          setTyped(undefined);
        }, 200);
      }}
    />
  );
}

export function Pager(props: { label: string; onPrevious?(): void; onNext?(): void }) {
  const { label, onPrevious, onNext } = props;
  if (!onPrevious && !onNext) return null;
  return (
    <nav class="pager" aria-label="Pages">
      <span class="muted">{label}</span>
      <IconButton
        name="previous"
        label="Previous page"
        disabled={!onPrevious}
        onClick={() => onPrevious?.()}
      />
      <IconButton name="next" label="Next page" disabled={!onNext} onClick={() => onNext?.()} />
    </nav>
  );
}

/** Pages by cursor. The earlier cursors are kept for going back. */
export function useCursor() {
  const [cursors, setCursors] = useState<string[]>([]);
  return {
    cursor: cursors.at(-1),
    reset: () => setCursors([]),
    pager: (next?: string | null) => (
      <Pager
        label={`Page ${cursors.length + 1}`}
        onPrevious={cursors.length ? () => setCursors(cursors.slice(0, -1)) : undefined}
        onNext={next && next !== cursors.at(-1) ? () => setCursors([...cursors, next]) : undefined}
      />
    ),
  };
}

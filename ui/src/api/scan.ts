// Follows the cursor of a route that examines only part of a queue in each request.

import { useEffect, useState } from "preact/hooks";
import { useStore } from "../state/store";
import { type ApiError, request } from "./client";
import { generation } from "./polling";

const RETRY_MS = 1000;

interface State<P> {
  url: string;
  reloads: number;
  pages: P[];
  error?: ApiError;
}

/** Requests pages while `wantsMore` holds. `refresh` starts again from the first page. */
export function useScan<P extends { next_cursor: string | null }>(
  url: string,
  wantsMore: (pages: P[]) => boolean,
) {
  const reloads = useStore(generation);
  const [state, setState] = useState<State<P>>({ url, reloads, pages: [] });
  const isCurrent = state.url === url && state.reloads === reloads;
  const pages = isCurrent ? state.pages : [];
  const error = isCurrent ? state.error : undefined;
  const cursor = pages.at(-1)?.next_cursor;
  const isComplete = cursor === null;
  const isRefused = error && error.status >= 400 && error.status < 500;
  const isRunning = !isComplete && !isRefused && (pages.length === 0 || wantsMore(pages));

  // biome-ignore lint/correctness/useExhaustiveDependencies: the other values derive from `state`
  useEffect(() => {
    if (!isRunning) return;
    const abort = new AbortController();
    const separator = url.includes("?") ? "&" : "?";
    const next = cursor ? `${url}${separator}cursor=${encodeURIComponent(cursor)}` : url;
    const load = async () => {
      const outcome = await request(next, { signal: abort.signal }).then(
        (page) => ({ pages: [...pages, page as P] }),
        (error: ApiError) => ({ pages, error }),
      );
      if (!abort.signal.aborted) setState({ url, reloads, ...outcome });
    };
    const timer = setTimeout(load, error ? RETRY_MS : 0);
    return () => {
      abort.abort();
      clearTimeout(timer);
    };
  }, [url, reloads, state, isRunning]);

  // After `refresh`, the old pages stay until the first new one arrives.
  const data = state.url === url && state.pages.length > 0 ? state.pages : undefined;
  return { data, error, isRunning, isComplete };
}

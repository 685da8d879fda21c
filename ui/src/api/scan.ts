// Follows the cursor of a route that examines only part of its objects in each request.

import { useEffect, useState } from "preact/hooks";
import { useStore } from "../state/store";
import { type ApiError, request } from "./client";
import { generation } from "./polling";

const RETRY_MS = 1000;

type Page = { next_cursor: string | null };
/** `source` is the index of the page's URL. */
type Sourced<P> = P & { source: number };

interface State<P> {
  key: string;
  reloads: number;
  pages: Sourced<P>[];
  error?: ApiError;
}

/**
 * Requests the pages of each URL in turn, while `wantsMore` holds. `refresh` starts again from the
 * first page. With `everyMs`, a scan that has stopped is repeated in the background.
 */
export function useScan<P extends Page>(
  url: string | string[],
  wantsMore: (pages: Sourced<P>[]) => boolean,
  everyMs = 0,
) {
  const urls = [url].flat();
  const key = urls.join(" ");
  const reloads = useStore(generation);
  const [state, setState] = useState<State<P>>({ key, reloads, pages: [] });
  const isCurrent = state.key === key && state.reloads === reloads;
  const pages = isCurrent ? state.pages : [];
  const error = isCurrent ? state.error : undefined;
  const continues = (pages: Sourced<P>[]) =>
    nextOf(urls, pages) !== undefined && (pages.length === 0 || wantsMore(pages));
  const isComplete = nextOf(urls, pages) === undefined;
  const isRefused = error && error.status >= 400 && error.status < 500;
  const isRunning = !isRefused && continues(pages);

  // biome-ignore lint/correctness/useExhaustiveDependencies: the other values derive from `state`
  useEffect(() => {
    if (!isRunning && (!everyMs || isRefused)) return;
    const abort = new AbortController();
    const extend = async (pages: Sourced<P>[]) => {
      const { url = "", source = 0 } = nextOf(urls, pages) ?? {};
      return [...pages, { ...((await request(url, { signal: abort.signal })) as P), source }];
    };
    const repeat = async () => {
      if (document.hidden) return pages;
      let fresh: Sourced<P>[] = [];
      while (continues(fresh)) fresh = await extend(fresh);
      return fresh;
    };
    const load = async () => {
      const outcome = await (isRunning ? extend(pages) : repeat()).then(
        (pages) => ({ pages }),
        (error: ApiError) => ({ pages, error }),
      );
      if (!abort.signal.aborted) setState({ key, reloads, ...outcome });
    };
    const timer = setTimeout(load, isRunning ? (error ? RETRY_MS : 0) : everyMs);
    return () => {
      abort.abort();
      clearTimeout(timer);
    };
  }, [key, reloads, state, isRunning]);

  // After `refresh`, the old pages stay until the first new one arrives.
  const data = state.key === key && state.pages.length > 0 ? state.pages : undefined;
  return { data, error, isRunning, isComplete };
}

/** Undefined after the last page of the last URL. */
function nextOf(urls: string[], pages: Sourced<Page>[]) {
  const { next_cursor: cursor = null, source: last = -1 } = pages.at(-1) ?? {};
  const source = cursor === null ? last + 1 : last;
  const url = urls[source];
  if (url === undefined) return undefined;
  const separator = url.includes("?") ? "&" : "?";
  return { source, url: cursor ? `${url}${separator}cursor=${encodeURIComponent(cursor)}` : url };
}

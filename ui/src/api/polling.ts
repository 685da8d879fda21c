// Keeps the response of a GET request current.

import { useEffect, useState } from "preact/hooks";
import { createStore, useStore } from "../state/store";
import {
  ApiError,
  type Params,
  type PathOf,
  type Query,
  type Reply,
  requestPartial,
  urlOf,
} from "./client";

export interface Resource<T> {
  data?: T;
  error?: ApiError;
  /** Which nodes of a cluster `data` lacks, and why. */
  partial?: string;
}

interface Options<T> {
  query?: Query;
  everyMs?: number;
  /** Replaces `JSON.parse`. */
  parse?(text: string): T;
}

const RETRY_MS = 2000;
/** A timer that fired early would repeat its poll at once. */
const TIMER_ERROR_MS = 5;
export const generation = createStore(0);

/** The `partial` of each polled resource on the page. */
export const partialReasons = createStore(new Map<symbol, string>());

/** Reloads everything on the page, after a change. */
export function refresh() {
  generation.set(generation.value + 1);
}

/** Polls a route. `params` is null to send no request, and `everyMs` is 0 to send only one. */
export function useApi<P extends PathOf<"get">>(
  path: P,
  params: Params<P> | null,
  { query, everyMs = 2000, parse }: Options<Reply<P>> = {},
): Resource<Reply<P>> {
  const object = params && urlOf(path, params);
  const url = params && urlOf(path, params, query);
  const [state, setState] = useState<Resource<unknown> & { object?: string | null }>({});
  const reloads = useStore(generation);

  // biome-ignore lint/correctness/useExhaustiveDependencies: `reloads` restarts the polling
  useEffect(() => {
    if (url === null) return;
    const abort = new AbortController();
    const { signal } = abort;
    let timer: number | undefined;
    const poll = async () => {
      if (document.hidden) {
        document.addEventListener("visibilitychange", poll, { once: true, signal });
        return;
      }
      let delayMs = everyMs;
      try {
        setState({ object, ...(await requestPartial(url, { signal }, parse)) });
      } catch (error) {
        if (signal.aborted) return;
        const failure = error instanceof ApiError ? error : new ApiError(0, String(error));
        const isFinal = failure.status >= 400 && failure.status < 500;
        setState((old) => {
          const kept = isFinal || old.object !== object ? {} : old;
          return { ...kept, object, error: failure };
        });
        // A client may declare a missing object again.
        if (failure.status !== 404) delayMs = isFinal ? 0 : everyMs || RETRY_MS;
      }
      if (delayMs === 0 || signal.aborted) return;
      // Polls with the same interval run together, so that their numbers describe the same moment.
      timer = window.setTimeout(poll, delayMs - (performance.now() % delayMs) + TIMER_ERROR_MS);
    };
    void poll();
    return () => {
      abort.abort();
      clearTimeout(timer);
    };
  }, [object, url, everyMs, reloads]);

  // When only the query changes, the old rows stay until the new ones arrive.
  const resource = (state.object === object ? state : {}) as Resource<Reply<P>>;
  // The last values of an object on a missing node stay visible, so the page must say so.
  const stale = resource.data && resource.error?.isNodeMissing ? resource.error.message : undefined;
  usePartialReason(everyMs > 0 ? (stale ?? resource.partial) : undefined);
  return resource;
}

function usePartialReason(text: string | undefined): void {
  useEffect(() => {
    if (text === undefined) return;
    const key = Symbol();
    partialReasons.set(new Map(partialReasons.value).set(key, text));
    return () =>
      partialReasons.set(new Map([...partialReasons.value].filter(([it]) => it !== key)));
  }, [text]);
}

/** The items of a list, whether or not it is paged. */
export function itemsOf<T>(listing: T[] | { items: T[] } | undefined): T[] {
  return Array.isArray(listing) ? listing : (listing?.items ?? []);
}

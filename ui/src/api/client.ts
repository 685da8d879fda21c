// Requests to the HTTP API, typed by its OpenAPI document.

import { createStore } from "../state/store";
import { parseJson } from "./json";
import type { components, paths } from "./schema";

export type Schemas = components["schemas"];
type Method = "get" | "put" | "post" | "patch" | "delete";
export type PathOf<M extends Method> = {
  [P in keyof paths]: paths[P][M] extends undefined ? never : P;
}[keyof paths];
type Json<T> = T extends { content: { "application/json": infer Body } } ? Body : unknown;
type Operation<P extends keyof paths, M extends Method> = NonNullable<paths[P][M]>;
export type Reply<P extends keyof paths, M extends Method = "get"> =
  Operation<P, M> extends { responses: { "2XX": infer R } } ? Json<R> : never;
type Body<P extends keyof paths, M extends Method> =
  Operation<P, M> extends { requestBody?: infer B } ? Json<NonNullable<B>> : never;
type Names<P> = P extends `${string}{${infer Name}}${infer Rest}` ? Name | Names<Rest> : never;
export type Params<P> = Record<Names<P>, string>;
/** An empty or undefined value is left out, and null sends an empty value. */
export type Query = Record<string, string | number | boolean | null | undefined>;

export class ApiError extends Error {
  /** `status` is 0 when the broker did not answer. */
  constructor(
    readonly status: number,
    message: string,
    readonly body?: unknown,
  ) {
    super(message);
  }

  /** Whether the object may be on a node of the cluster that did not answer. */
  get isNodeMissing(): boolean {
    const error = (this.body as Schemas["ErrorResponse"] | Schemas["RabbitError"])?.error;
    const code = typeof error === "string" ? error : error?.code;
    return code === "node_unreachable";
  }
}

/** The outcome of the latest request. */
export const link = createStore<"ok" | "offline" | "unauthorized">("ok");

/** A relative URL, so that the UI also works under a proxy's path prefix. */
export function urlOf(path: string, params: Record<string, string>, query: Query = {}): string {
  const filled = path.replace(/\{(\w+)\}/g, (_, name) => encodeURIComponent(params[name] ?? ""));
  const fields = Object.entries(query)
    .filter(([, value]) => value !== undefined && value !== "")
    .map(([key, value]) => `${key}=${encodeURIComponent(String(value ?? ""))}`);
  return filled.slice(1) + (fields.length ? `?${fields.join("&")}` : "");
}

export async function request(url: string, init?: RequestInit): Promise<unknown> {
  return parse(await requestText(url, init));
}

/** Like `request`. `partial` says which nodes of a cluster the answer lacks, and why. */
export async function requestPartial(
  url: string,
  init?: RequestInit,
  read: (text: string) => unknown = parse,
): Promise<{ data: unknown; partial?: string }> {
  const { text, headers } = await exchange(url, init);
  return { data: read(text), partial: headers.get("x-tanda-partial") ?? undefined };
}

export async function requestText(url: string, init?: RequestInit): Promise<string> {
  return (await exchange(url, init)).text;
}

async function exchange(
  url: string,
  init: RequestInit = {},
): Promise<{ text: string; headers: Headers }> {
  // A browser removes these segments, so the request would address another object.
  if (/\/\.\.?(\/|\?|$)/.test(url.split("?")[0] ?? "")) {
    throw new ApiError(400, 'A browser cannot address the names "." and "..". Use the CLI.');
  }
  const headers = { "x-tanda-ui": "1", "content-type": "application/json", ...init.headers };
  let response: Response;
  let text: string;
  try {
    response = await fetch(url, { ...init, headers });
    text = await response.text();
  } catch (error) {
    if (init.signal?.aborted) throw error;
    link.set("offline");
    throw new ApiError(0, "The broker does not answer. Check that it is running.");
  }
  link.set(response.status === 401 ? "unauthorized" : "ok");
  if (response.ok) return { text, headers: response.headers };
  const body = parse(text);
  throw new ApiError(response.status, describe(response, body), body);
}

/** Undefined for a body that is empty, or is a proxy's error page. */
function parse(text: string) {
  return /^\s*[[{]/.test(text) ? parseJson(text) : undefined;
}

function describe(response: Response, body?: Schemas["ErrorResponse"] | Schemas["RabbitError"]) {
  const error = typeof body?.error === "object" ? body.error : undefined;
  const hint = error && response.status !== 400 && response.status !== 404 ? `; ${error.hint}` : "";
  const text = (error?.message ?? body?.reason ?? `the broker answered ${response.status}`) + hint;
  return text.replace(/^the /, "The ").replace(/^there /, "There ");
}

/** The broker refuses a request whose object is not in this state. */
const CONDITIONS = { absent: { "if-none-match": "*" }, present: { "if-match": "*" } };
export type Condition = keyof typeof CONDITIONS;

export function send<M extends Method, P extends PathOf<M>>(
  method: M,
  path: P,
  params: Params<P>,
  { body, query, only }: { body?: Body<P, M>; query?: Query; only?: Condition } = {},
): Promise<Reply<P, M>> {
  const headers = only && CONDITIONS[only];
  const init = { method: method.toUpperCase(), headers, body: JSON.stringify(body) };
  return request(urlOf(path, params, query), init) as Promise<Reply<P, M>>;
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

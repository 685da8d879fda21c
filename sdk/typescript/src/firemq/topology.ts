import { encode } from "@msgpack/msgpack";
import type { Binding } from "./model.js";
import { widened } from "./msgpack.js";
import { type Frame, Op } from "./protocol.js";

const ENTRIES_MAX = 65_536;

/** The header of a declaration. */
export interface Declaration {
  name: string;
  auto_delete?: boolean;
}

/** Sends a declaration that concerns `queue`. It returns no reply if it skips it or is refused. */
export type Restore = (
  queue: string | undefined,
  op: number,
  header: object,
) => Promise<Frame | undefined>;

/** What the client has declared, to restore it after a reconnect. Keys are the original names. */
export class Topology {
  readonly #exchanges = new Map<string, Declaration>();
  readonly #queues = new Map<string, Declaration & { current: string }>();
  readonly #bindings = new Map<string, Binding>();

  /** The broker's name for a queue, which changes if the broker chose it. */
  nameOf(queue: string): string {
    return this.#queues.get(queue)?.current ?? queue;
  }

  bindingHeader({ exchange, queue, toExchange, key, args }: Binding): object {
    return {
      exchange,
      queue: queue && this.nameOf(queue),
      to_exchange: toExchange,
      key,
      args: widened(args),
    };
  }

  assertRoom(): void {
    if (this.#exchanges.size + this.#queues.size + this.#bindings.size < ENTRIES_MAX) return;
    throw new RangeError(
      `the client tracks ${ENTRIES_MAX} declarations; delete some, or open another`,
    );
  }

  addExchange(declaration: Declaration): void {
    this.#exchanges.set(declaration.name, declaration);
  }

  addQueue(name: string, declaration: Declaration): void {
    this.#queues.set(name, { ...declaration, current: name });
  }

  addBinding(binding: Binding): void {
    this.#bindings.set(identity(binding), { ...binding });
  }

  removeExchange(name: string): void {
    this.#exchanges.delete(name);
    this.#removeBindings((binding) => binding.exchange === name || binding.toExchange === name);
  }

  removeQueue(name: string): void {
    this.#queues.delete(name);
    this.#removeBindings((binding) => binding.queue === name);
  }

  /** Called when the last subscription to a queue ends. */
  onUnused(name: string): void {
    if (this.#queues.get(name)?.auto_delete) this.removeQueue(name);
  }

  removeBinding(binding: Binding): void {
    const { exchange } = binding;
    if (!this.#bindings.delete(identity(binding)) || !this.#exchanges.get(exchange)?.auto_delete)
      return;
    const isBound = [...this.#bindings.values()].some((other) => other.exchange === exchange);
    if (!isBound) this.removeExchange(exchange);
  }

  async declareExchanges(restore: Restore, { onlyAutoDelete = false } = {}): Promise<void> {
    const due = [...this.#exchanges.values()].filter((each) => each.auto_delete || !onlyAutoDelete);
    await Promise.all(due.map((each) => restore(undefined, Op.declareExchange, each)));
  }

  /** Skips the queues in `renamed`, and adds the server-named ones that it creates. */
  async declareQueues(restore: Restore, renamed: Set<string>): Promise<void> {
    await Promise.all(
      Array.from(this.#queues, async ([name, queue]) => {
        if (renamed.has(name)) return;
        const reply = await restore(name, Op.declareQueue, { ...queue, current: undefined });
        if (!reply || queue.name) return;
        queue.current = reply.header.string("name");
        renamed.add(name);
      }),
    );
  }

  async declareBindings(restore: Restore): Promise<void> {
    await Promise.all(
      Array.from(this.#bindings.values(), (each) =>
        restore(each.queue, Op.bind, this.bindingHeader(each)),
      ),
    );
  }

  #removeBindings(matches: (binding: Binding) => boolean): void {
    for (const binding of this.#bindings.values())
      if (matches(binding)) this.removeBinding(binding);
  }
}

function identity({ exchange, queue, toExchange, key = "", args = {} }: Binding): string {
  const options = { sortKeys: true, useBigInt64: true, ignoreUndefined: true };
  return encode([exchange, queue, toExchange, key, args], options).join();
}

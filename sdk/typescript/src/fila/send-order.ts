import { Condition } from "../core/async.js";

/** A request's part of the `SendOrder`. */
export interface Position {
  readonly queues: ReadonlySet<string>;
  /** The queues to which the request must not be repeated. */
  readonly overtaken: Set<string>;
  awaitsRetry: boolean;
}

/**
 * Keeps retries from reordering the sends to a queue. While a request waits for its retry, later
 * sends to its queues are held back. The refused requests are repeated one at a time.
 */
export class SendOrder {
  /** The requests without a result, oldest first. */
  readonly #requests = new Set<Position>();
  readonly #retries = new Set<Position>();
  readonly #changed = new Condition();
  readonly #onRelease: () => void;

  /** `onRelease` runs when `holds` may have become false for a queue. */
  constructor(onRelease: () => void) {
    this.#onRelease = onRelease;
  }

  holds(queue: string): boolean {
    return this.#retries.size > 0 && this.#retries.values().some((it) => it.queues.has(queue));
  }

  begin(queues: ReadonlySet<string>): Position {
    const position = { queues, overtaken: new Set<string>(), awaitsRetry: false };
    this.#requests.add(position);
    return position;
  }

  /** Call this as soon as an attempt has failed. */
  onFailed(position: Position): void {
    position.awaitsRetry = true;
    this.#retries.add(position);
    this.#changed.notify();
  }

  /** Waits until the request's queues have no older request, and none in flight. */
  async turn(position: Position): Promise<void> {
    while (this.#mustWait(position)) await this.#changed.wait();
  }

  /** Call this when the request has been written again. */
  onRepeated(position: Position): void {
    position.awaitsRetry = false;
    if (this.#retries.delete(position)) this.#onRelease();
  }

  /** Records a result. `isStored` tells whether the request has stored a message in a queue. */
  onAnswered(position: Position, isStored: (queue: string) => boolean): void {
    for (const older of this.#requests) {
      if (older === position) break;
      for (const queue of older.queues) if (isStored(queue)) older.overtaken.add(queue);
    }
    this.end(position);
  }

  /** After a request's last retry, the refused ones behind it fail too: each would take as long. */
  onExhausted(position: Position): void {
    for (const it of this.#retries) for (const queue of position.queues) it.overtaken.add(queue);
  }

  end(position: Position): void {
    this.#requests.delete(position);
    this.onRepeated(position);
    this.#changed.notify();
  }

  #mustWait(position: Position): boolean {
    let isOlder = true;
    for (const other of this.#requests) {
      if (other === position) isOlder = false;
      else if ((isOlder || !other.awaitsRetry) && !other.queues.isDisjointFrom(position.queues))
        return true;
    }
    return false;
  }
}

/** An `AbortController` that is created on demand, because that is slow in Node. */
export class Cancellation {
  aborted = false;

  #controller: AbortController | undefined;
  #interrupt: ((reason: unknown) => void) | undefined;

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    return this.#controller.signal;
  }

  abort(reason: unknown): void {
    this.aborted = true;
    this.#controller ??= new AbortController();
    this.#controller.abort(reason);
    this.#interrupt?.(this.signal.reason);
  }

  /** Calls `interrupt` with the reason once this is aborted. It replaces the previous function. */
  onAbort(interrupt: (reason: unknown) => void): void {
    this.#interrupt = interrupt;
    if (this.aborted) interrupt(this.signal.reason);
  }

  /** Like `abortable`, for one promise at a time. */
  race<T>(promise: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.onAbort(reject);
      promise.then(resolve, reject);
    });
  }
}

interface Node<T> {
  value: T;
  previous: Node<T> | undefined;
  next: Node<T> | undefined;
}

/**
 * A linked list, for values that come and go with each job. A long-lived `Set` is slower, because
 * the tables that V8 has replaced keep its former values alive until a full garbage collection.
 */
export class List<T> {
  #first: Node<T> | undefined;
  #last: Node<T> | undefined;

  get first(): T | undefined {
    return this.#first?.value;
  }

  get isEmpty(): boolean {
    return this.#first === undefined;
  }

  /** Appends a value. Returns a function that removes it, which may be called repeatedly. */
  add(value: T): () => void {
    const node: Node<T> = { value, previous: this.#last, next: undefined };
    if (this.#last) this.#last.next = node;
    else this.#first = node;
    this.#last = node;
    return () => this.#remove(node);
  }

  /** Visits the present values in order, except those that are removed before their turn. */
  *[Symbol.iterator](): Iterator<T> {
    const nodes: Node<T>[] = [];
    for (let node = this.#first; node; node = node.next) nodes.push(node);
    for (const node of nodes) if (this.#has(node)) yield node.value;
  }

  #has(node: Node<T>): boolean {
    return node.previous !== undefined || node === this.#first;
  }

  #remove(node: Node<T>): void {
    if (!this.#has(node)) return;
    const { previous, next } = node;
    if (previous) previous.next = next;
    else this.#first = next;
    if (next) next.previous = previous;
    else this.#last = previous;
    node.previous = node.next = undefined;
  }
}

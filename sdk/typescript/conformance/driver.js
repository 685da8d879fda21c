// The part of the driver that runs on every platform: dispatch, handles and JSON conversions.
// sdk/conformance/README.md describes the protocol.

export const fromBase64 = (text) => Uint8Array.from(atob(text), (char) => char.charCodeAt(0));

export function toBase64(bytes) {
  let text = "";
  for (let i = 0; i < bytes.length; i += 8192)
    text += String.fromCharCode(...bytes.subarray(i, i + 8192));
  return btoa(text);
}

export const camel = (name) => name.replace(/_(.)/g, (_, char) => char.toUpperCase());
export const snake = (name) => name.replace(/[A-Z]/g, (char) => `_${char.toLowerCase()}`);

export const mapEntries = (object, map) =>
  Object.fromEntries(Object.entries(object ?? {}).map(([key, value]) => map(key, value)));

export class Driver {
  handles = new Map();
  clients = new Set();
  #commands;
  #write;
  #lastHandle = 0;

  /** Each of `protocols` takes the driver and returns its commands. */
  constructor(write, protocols) {
    this.#write = write;
    this.#commands = Object.assign(this.#sharedCommands(), ...protocols.map((each) => each(this)));
  }

  emit(message) {
    this.#write(
      JSON.stringify(message, (_, value) => (typeof value === "bigint" ? `${value}` : value)),
    );
  }

  async run(line) {
    const { id, op, ...args } = JSON.parse(line);
    const command = this.#commands[op];
    if (!command) return this.emit({ id, error: { kind: "unsupported", message: op } });
    args.token &&= this.#tokenCallback(args.token);
    try {
      this.emit({ id, ok: (await command(args, this.handles.get(args.client))) ?? {} });
    } catch (error) {
      this.emit({ id, error: describe(error) });
    }
  }

  register(value) {
    this.handles.set(++this.#lastHandle, value);
    return this.#lastHandle;
  }

  async connect({ client: name, name: connectionName, reconnect, resend, token }, open) {
    const client = await open({
      name: connectionName,
      resend,
      token,
      reconnect: reconnect && {
        initialDelayMs: reconnect.initial_ms,
        maxDelayMs: reconnect.max_ms,
      },
      waitMs: reconnect?.wait_ms,
      onStatus: ({ state }) => {
        if (state !== "paused" && state !== "resumed")
          this.emit({ event: "state", client: name, state });
      },
    });
    this.handles.set(name, client);
    this.clients.add(client);
  }

  async close() {
    await Promise.all(Array.from(this.clients, (client) => client.close({ timeoutMs: 500 })));
  }

  /** @param {string} source */
  #tokenCallback(source) {
    return () => {
      this.emit({ event: "token", source });
      const { value, error } = this.handles.get(source);
      if (error) throw new Error(error);
      return value ?? new Promise(() => {});
    };
  }

  #sharedCommands() {
    return {
      "token.set": (args) => void this.handles.set(args.source, args),
      close: (_, client) => client.close(),
      cancel: ({ sub }) => this.handles.get(sub).subscription.cancel(),
      next: async ({ sub }) => {
        const { subscription, present } = this.handles.get(sub);
        const { done, value } = await subscription.next();
        return done ? { end: true } : { ...present(value), delivery: this.register(value) };
      },
    };
  }
}

export function results(settled) {
  const result = ({ status, value = {}, reason }) =>
    status === "fulfilled" ? { ok: value } : { error: describe(reason) };
  return { results: settled.map(result) };
}

const KINDS = {
  FilaError: "server",
  FireError: "server",
  ManagementError: "http",
  UnroutableError: "unroutable",
  NackedError: "nacked",
  JobFailedError: "job_failed",
  JobCancelledError: "job_cancelled",
  NoResultError: "no_result",
  BatchCancelledError: "batch_cancelled",
  ClosedError: "closed",
  ConnectionError: "closed",
};

function describe({ name, errno, status, code, message, retryable, outcomeUnknown, metadata }) {
  const kind = KINDS[name] ?? "other";
  return {
    kind,
    status,
    code: errno ?? code,
    message,
    retryable,
    outcome_unknown: outcomeUnknown,
    metadata,
  };
}

import { Buffer } from "node:buffer";
import dns from "node:dns/promises";
import net from "node:net";
import tls from "node:tls";
import type { Dial } from "./connection.js";
import type { Attempt } from "./dialer.js";
import { ConnectionError } from "./errors.js";
import type { TlsOptions } from "./options.js";
import { SocketWriter } from "./socket-writer.js";

export interface SocketOptions {
  host: string;
  port: number;
  /** Turns TLS on. */
  secure: TlsOptions | undefined;
  tcpKeepaliveMs: number;
}

/** Returns the IP addresses of a host. */
export async function lookup(host: string): Promise<string[]> {
  const found = await dns.lookup(withoutBrackets(host), { all: true }).catch((cause) => {
    throw connectionFailed(host, cause);
  });
  return found.map(({ address }) => address);
}

/** Connects to the attempt's IP address. TLS checks the name of the host. */
export function openSocket(attempt: Attempt, options: SocketOptions): net.Socket {
  const { host, port, secure, tcpKeepaliveMs } = options;
  const target = { host: attempt.ip, port };
  const servername = net.isIP(withoutBrackets(host)) ? undefined : host;
  const socket: net.Socket = secure
    ? tls.connect({ servername, ...nodeTlsOptions(secure), ...target })
    : net.connect(target);
  return socket.setNoDelay(true).once("connect", () => {
    attempt.accepted = true;
    // Node rounds down to seconds, and 0 would select the system's default of two hours.
    socket.setKeepAlive(tcpKeepaliveMs > 0, Math.ceil(tcpKeepaliveMs / 1000) * 1000);
  });
}

/** Dials a byte stream, and sends `preamble` first. */
export function dialSocket(attempt: Attempt, options: SocketOptions, preamble = ""): Dial {
  return (receiver, onOpen) => {
    const socket = openSocket(attempt, options);
    socket.once(options.secure ? "secureConnect" : "connect", () => {
      if (preamble) socket.write(preamble);
      onOpen();
    });
    socket.on("data", (chunk: Buffer) => {
      receiver.receiveBytes(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length));
    });
    socket.on("error", (cause) => receiver.destroy(connectionFailed(receiver.address, cause)));
    socket.on("close", () => {
      receiver.destroy(new ConnectionError(`${receiver.address} closed the connection`));
    });
    keepReadingAfterFailedWrite(socket);
    const writer = new SocketWriter(socket);
    return {
      get buffered() {
        return socket.writableLength;
      },
      write: (frames) => writer.write(frames),
      unref: () => socket.unref(),
      close() {
        writer.flush();
        socket.destroy();
      },
    };
  };
}

/**
 * Node destroys a socket when a write fails, although the peer's last replies may be unread. After
 * these errors, the reads end by themselves.
 */
function keepReadingAfterFailedWrite(socket: net.Socket): void {
  const { _write: write, _writev: writev } = socket;
  const tolerant = (done: (error?: Error | null) => void) => (error?: Error | null) => {
    const { code } = (error ?? {}) as NodeJS.ErrnoException;
    done(code === "EPIPE" || code === "ECONNRESET" ? null : error);
  };
  socket._write = (chunk, encoding, done) => write.call(socket, chunk, encoding, tolerant(done));
  if (writev) socket._writev = (chunks, done) => writev.call(socket, chunks, tolerant(done));
}

export function connectionFailed(
  address: string,
  cause: Error & { code?: string },
  outcomeUnknown = false,
) {
  const retryable = !/CERT|SIGNATURE|^ERR_(SSL|TLS)/.test(cause.code ?? "");
  const message = `the connection to ${address} failed: ${cause.message || cause.code}`;
  return new ConnectionError(message, { cause, retryable, outcomeUnknown });
}

export function nodeTlsOptions({ ca, cert, key, passphrase, servername }: TlsOptions) {
  return {
    ca: ca && Buffer.from(ca),
    cert: cert && Buffer.from(cert),
    key: key && Buffer.from(key),
    passphrase,
    ...(servername && { servername }),
  };
}

function withoutBrackets(host: string): string {
  return host.replace(/^\[(.*)\]$/, "$1");
}

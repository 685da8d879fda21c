import { Buffer } from "node:buffer";
import net from "node:net";
import process from "node:process";
import tls from "node:tls";
import type { Dial } from "./connection.js";
import { ConnectionError } from "./errors.js";
import type { TlsOptions } from "./options.js";

/** Tries each address of a name, even if the process has turned that default off. */
export const EVERY_ADDRESS = { autoSelectFamily: true };

/** Dials TCP, or TLS if `secure` is given, and sends `preamble` first. */
export function dialSocket(host: string, port: number, secure?: TlsOptions, preamble = ""): Dial {
  return (receiver, onOpen) => {
    const target = { host: host.replace(/^\[(.*)\]$/, "$1"), port, ...EVERY_ADDRESS };
    const servername = net.isIP(target.host) ? undefined : target.host;
    const socket = secure
      ? tls.connect({ servername, ...nodeTlsOptions(secure), ...target })
      : net.connect(target);
    socket.setNoDelay(true);
    socket.once(secure ? "secureConnect" : "connect", () => {
      if (preamble) socket.write(preamble);
      onOpen();
    });
    socket.on("data", (chunk) => {
      receiver.receiveBytes(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length));
    });
    socket.on("error", (cause) => receiver.destroy(connectionFailed(receiver.address, cause)));
    socket.on("close", () => {
      receiver.destroy(new ConnectionError(`${receiver.address} closed the connection`));
    });
    return {
      get buffered() {
        return socket.writableLength;
      },
      write(frames) {
        // Corking joins the writes of all pending microtasks into one system call.
        if (!socket.writableCorked) {
          socket.cork();
          process.nextTick(() => socket.uncork());
        }
        socket.write(frames);
      },
      close() {
        socket.uncork();
        socket.destroy();
      },
    };
  };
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

import { Reader } from "../core/bytes.js";
import type { Dial } from "../core/connection.js";
import type { Attempt } from "../core/dialer.js";
import { ConnectionError, ProtocolError } from "../core/errors.js";

export const SUBPROTOCOL = "firemq.v1";

/** Dials with the standard WebSocket API, which the `ws` package also implements. */
export function dialWebSocket(
  attempt: Attempt,
  create: () => WebSocket & { terminate?(): void },
): Dial {
  return (receiver, onOpen) => {
    const socket = create();
    socket.binaryType = "arraybuffer";
    socket.onopen = () => {
      attempt.accepted = true;
      onOpen();
    };
    socket.onmessage = ({ data }) => {
      if (typeof data !== "string") receiver.receiveFrame(new Uint8Array(data));
      else
        receiver.destroy(new ProtocolError(`${receiver.address} sent text; check the URL's path`));
    };
    socket.onerror = (event) => {
      // Browsers withhold the reason.
      const reason = (event as ErrorEvent).message || "the WebSocket reported an error";
      receiver.destroy(
        new ConnectionError(`the connection to ${receiver.address} failed: ${reason}`),
      );
    };
    socket.onclose = ({ code }) => {
      receiver.destroy(
        new ConnectionError(`${receiver.address} closed the WebSocket with ${code}`),
      );
    };
    return {
      get buffered() {
        return socket.bufferedAmount;
      },
      write(frames) {
        const input = new Reader(frames);
        while (input.remaining > 0 && socket.readyState === socket.OPEN) {
          socket.send(input.bytes(input.uint(4)) as Uint8Array<ArrayBuffer>);
        }
      },
      close() {
        socket.close();
        // `ws` would keep the process alive for 30 s if the peer does not answer.
        socket.terminate?.();
      },
    };
  };
}

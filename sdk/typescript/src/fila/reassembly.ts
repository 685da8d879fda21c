import { concat } from "../core/bytes.js";
import { INBOUND_BYTES_MAX } from "../core/connection.js";
import { ProtocolError } from "../core/errors.js";

const BODIES_MAX = 64;
// Counted for each frame, so that the limit also covers a stream of empty frames.
const FRAME_COST_BYTES = 128;

/** Joins continuation frames, which may interleave between request IDs. */
export class Reassembly {
  readonly #bodies = new Map<number, { op: number; chunks: Uint8Array[] }>();
  #bytes = 0;

  /** Returns the whole body once `chunk` is its last part. */
  add(op: number, id: number, chunk: Uint8Array, continues: boolean): Uint8Array | undefined {
    if (!continues && !this.#bodies.has(id)) return chunk;
    const body = this.#bodies.get(id) ?? { op, chunks: [] };
    if (body.op !== op) {
      throw new ProtocolError(`a continuation changed its opcode from ${body.op} to ${op}`);
    }
    this.#bodies.set(id, body);
    this.#bytes += chunk.length + FRAME_COST_BYTES;
    if (this.#bytes > INBOUND_BYTES_MAX || this.#bodies.size > BODIES_MAX) {
      const limits = `${BODIES_MAX} replies or ${INBOUND_BYTES_MAX} bytes`;
      throw new ProtocolError(`the broker's unfinished replies exceed ${limits}`);
    }
    // A view would keep the socket's whole buffer alive.
    body.chunks.push(chunk.slice());
    if (continues) return undefined;
    this.#bodies.delete(id);
    const whole = concat(body.chunks);
    this.#bytes -= whole.length + body.chunks.length * FRAME_COST_BYTES;
    return whole;
  }
}

"""Data of format version 9. The fixtures' README describes it."""

import socket
import struct
from uuid import UUID

import pytest

from broker import unpack
from client import TIMEOUT_S

HANDSHAKE, CONSUME, DELIVERY = 0x01, 0x12, 0x14
CREDIT_AND_RESUME = 0x8000_0001
WORKER = 7


def frame(opcode, request_id, body):
    return struct.pack(">IBBI", 6 + len(body), opcode, 0, request_id) + body


def first_delivery(broker, queue, epoch, held):
    """Subscribes as the fixture's worker, which no SDK can, and returns the frame's body."""
    consume = struct.pack(">H", len(queue)) + queue.encode() + struct.pack(">IH", 9, 0)
    consume += struct.pack(">QII", WORKER, epoch, len(held))
    consume += b"".join(it.bytes + struct.pack(">III", 1, 1, 0) for it in held)
    address = "127.0.0.1", broker.ports["fila"]
    with socket.create_connection(address, TIMEOUT_S) as peer, peer.makefile("rb") as replies:
        peer.sendall(frame(HANDSHAKE, 0, struct.pack(">HBI", 1, 0, CREDIT_AND_RESUME)))
        peer.sendall(frame(CONSUME, 1, consume))
        while True:
            length, opcode, _, _ = struct.unpack(">IBBI", replies.read(10))
            body = replies.read(length - 6)
            if opcode == DELIVERY:
                return body


@pytest.mark.parametrize("source", ["data", "backup"])
def test_leases_keep_their_owner(start_broker, tmp_path, source):
    unpack("leases-9", source, tmp_path)
    broker = start_broker("--clock-trust-after-reboot=false")
    for queue in ["early", "late"]:
        messages = broker.api("GET", f"queues/{queue}/messages")["messages"]
        assert [it["state"] for it in messages] == ["leased", "leased"]
        held, unsent = sorted(UUID(it["id"]) for it in messages)
        body = first_delivery(broker, queue, 2, [held])
        assert body[:20] == struct.pack(">I", 1) + unsent.bytes

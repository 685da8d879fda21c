"""A DNS server for the nodes' names (RFC 1035, section 4.1)."""

import socket
import struct
import threading

HEADER_BYTES = 12
TYPE_A_CLASS_IN = b"\0\1\0\1"
RESPONSE_FLAGS = 0x8580
POINTER_TO_QUESTION = b"\xc0\x0c"


class NameServer:
    """Answers from `records`, by the first label of a name. It is silent unless `is_up`."""

    def __init__(self, ip: str) -> None:
        self.records: dict[str, str] = {}
        self.is_up = True
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind((ip, 53))
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            query, client = self._socket.recvfrom(512)
            if self.is_up:
                self._socket.sendto(self._respond(query), client)

    def _respond(self, query: bytes) -> bytes:
        name, _, rest = query[HEADER_BYTES:].partition(b"\0")
        kind = rest[:4]
        ip = self.records.get(name[1 : 1 + name[0]].decode())
        answer = b""
        if ip and kind == TYPE_A_CLASS_IN:
            answer = POINTER_TO_QUESTION + kind + struct.pack("!IH", 0, 4) + socket.inet_aton(ip)
        header = query[:2] + struct.pack("!5H", RESPONSE_FLAGS, 1, bool(answer), 0, 0)
        return header + name + b"\0" + kind + answer

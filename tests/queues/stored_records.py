"""Lists the kinds of the records in a fixture, as docs/development/formats describes its files."""

import struct
import tarfile

BLOCK_BYTES = 4096
HEADER_BYTES = 26
ATOMIC, ENTRY = 27, 64


def split(data, order):
    while data:
        (length,) = struct.unpack_from(f"{order}I", data)
        yield data[4 : 4 + length]
        data = data[4 + length :]


def in_segment(file):
    file.read(BLOCK_BYTES)
    while (header := file.read(64)).startswith(b"TBAT"):
        (length,) = struct.unpack_from("<I", header, 24)
        yield from split(memoryview(file.read(length)), "<")
        file.read(-(64 + length) % BLOCK_BYTES)


def in_stream(file):
    if file.read(56).startswith(b"TANDARS"):
        while (length := struct.unpack(">II", file.read(8))[0]) != 0xFFFFFFFF:
            yield from split(memoryview(file.read(length)), ">")


def kinds_of(record):
    yield record[0]
    body = record[HEADER_BYTES:]
    if record[0] == ATOMIC:
        yield from (kind for it in split(body, ">") for kind in kinds_of(it))
    elif record[0] == ENTRY and body:
        yield from kinds_of(body)


def kinds(archive):
    found = set()
    with tarfile.open(archive, "r:gz") as tar:
        for entry in tar:
            if entry.name.endswith(".seg"):
                records = in_segment(tar.extractfile(entry))
            elif entry.name.endswith(("/snapshot-a", "/snapshot-b", ".tanda")):
                records = in_stream(tar.extractfile(entry))
            else:
                continue
            found.update(kind for it in records for kind in kinds_of(it))
    return found

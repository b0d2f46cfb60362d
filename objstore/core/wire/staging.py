"""Staged bodies, with which a PUT of any size is one small message (doc/decisions/0040-write-batches.md).

A large body travels ahead of its write, on a connection of its own, so TCP controls its flow and it delays no other
write. STAGE has a framed body and two phases (object_put.py), and its boundary is the body's token:

    > STAGE /device/partition/account/container/object
    < 100 Continue                 or 507
    > the body, and a footer with its CRC32C
    < 100 Continue                 the body is on the drive, but it is no object
      …                            the writes that name it
    > the second phase
    < 204                          the body is released, as it is if the connection ends

A record (write_records.py) or a PUT without a body then names it in a header, and may reach any worker of the server.
Several attempts can name one body, each with its own timestamp and headers.

    X-Backend-Objstore-Staged: <token> <size> <CRC32C>

A proxy on the server's machine may send a record instead of STAGE, in the lane of the write. It names a range of a file
in the proxy's memory (runtime/shared_memory/memory_file.py). Its confirmation, or the end of its channel, releases it.

    fields  {"stage": [/partition/account/container/object, <token> <size> <CRC32C>, address of the file, offset]}
    result  201; DECLINED if the server cannot read the file
"""

import re
from typing import Any, NamedTuple

from objstore.core.errors import BadRequest
from objstore.core.wire.write_batches import to_json

METHOD = "STAGE"
STAGED = "x-backend-objstore-staged"
STAGED_TITLE = "X-Backend-Objstore-Staged"
TOKEN = re.compile(r"[0-9a-f]{64}")
_VALUE = re.compile(rf"({TOKEN.pattern}) ([0-9]{{1,19}}) ([0-9a-f]{{8}})")


class StagedBody(NamedTuple):
    """A body that waits on one drive."""

    token: str
    size: int
    crc: int

    @property
    def value(self) -> str:
        """The value of the header that names the body."""
        return f"{self.token} {self.size} {self.crc:08x}"

    @classmethod
    def parse(cls, value: str) -> StagedBody:
        """Raises BadRequest."""
        found = _VALUE.fullmatch(value)
        if found is None:
            raise BadRequest(f"{STAGED_TITLE} is {value[:100]!r}; expected a token, a size and a CRC32C")
        return cls(found[1], int(found[2]), int(found[3], 16))


class StageRecord(NamedTuple):
    """A body that begins at `offset` in the file with the address `memory`, and that a server is to stage."""

    path: str
    body: StagedBody
    memory: str
    offset: int

    @property
    def fields(self) -> str:
        return to_json({"stage": [self.path, self.body.value, self.memory, self.offset]})

    @classmethod
    def parse(cls, fields: Any) -> StageRecord:
        """Raises BadRequest, KeyError, TypeError or ValueError."""
        path, value, memory, offset = fields["stage"]
        body = StagedBody.parse(value)
        if type(memory) is not str or type(offset) is not int or not body.size:
            raise ValueError("the record names no range of a file")
        return cls(path, body, memory, offset)

r"""Stubs, which stand for objects whose bodies are in the policy of their storage class. Pure.

A stub is an empty object with all the metadata. Its header STUB names the body, an object of the system:

    STUB                 <policy> <class> <id> <size> <MD5>
    the body's account   .storage_classes
    its container        \0<policy>\0<class>\0<the stub's account>\0<the stub's container>
    its name             \0<the stub's name>\0<id>

A body therefore belongs to one name, and no other can refer to it. See doc/decisions/0067-storage-classes.md.
"""

from collections.abc import Mapping
from typing import NamedTuple

from objstore.core.entries import key_of
from objstore.core.errors import DomainError
from objstore.core.names import RESERVED, SYSTEM_ACCOUNT
from objstore.core.timestamp import Timestamp

STUB = "x-object-sysmeta-objstore-stub"
STORED_CLASS = "x-object-sysmeta-objstore-storage-class"
"""The storage class of any object. It is absent for STANDARD."""
BODIES_ACCOUNT = f"{SYSTEM_ACCOUNT}storage_classes"

FROM_ID = "@"

Names = tuple[str, str, str]


class ClassUnsupported(DomainError):
    """The cluster cannot keep stubs. The message states what the operator has to do."""


class Stub(NamedTuple):
    """A reference to a body. `size` and `etag` are those of the stored bytes, which may be encrypted.

    id: Random hexadecimal digits for an upload, and <timestamp of the stub>-<MD5> for a transition. If an upload adds
        a version as an entry, FROM_ID and a time follow. Its body is named after the key, and belongs to a version with
        at least that id.
    """

    policy_index: int
    storage_class: str
    id: str
    size: int
    etag: str

    @classmethod
    def of(cls, headers: Mapping[str, str], name: str = STUB) -> Stub | None:
        """Returns the reference in an object's stored headers, or None for an ordinary object."""
        if name not in headers:
            return None
        index, storage_class, body_id, size, etag = headers[name].split(" ")
        return cls(int(index), storage_class, body_id, int(size), etag)

    @property
    def transition_stamp(self) -> Timestamp | None:
        return Timestamp.parse(self.id.partition("-")[0]) if "-" in self.id else None

    @property
    def least_owner_id(self) -> Timestamp | None:
        return Timestamp.parse(self.id.partition(FROM_ID)[2]) if FROM_ID in self.id else None

    def body(self, owner: Names) -> Names:
        """Returns the names of the body, given those of the stub."""
        container = RESERVED.join(("", str(self.policy_index), self.storage_class, *owner[:2]))
        return (
            BODIES_ACCOUNT,
            container,
            RESERVED.join(("", key_of(owner[2]) if FROM_ID in self.id else owner[2], self.id)),
        )

    def dump(self) -> str:
        return " ".join(map(str, self))


class BodyContainer(NamedTuple):
    """The meaning of the name of a container of bodies. `account` and `container` are those of the stubs."""

    policy_index: int
    storage_class: str
    account: str
    container: str

    @classmethod
    def parse(cls, name: str) -> BodyContainer:
        _, index, storage_class, account, container = name.split(RESERVED, 4)
        return cls(int(index), storage_class, account, container)

    def stub_of(self, body_name: str, size: int, etag: str) -> tuple[Names, Stub]:
        """Returns the names and the value of the only stub that can refer to a body. See also `least_owner_id`."""
        obj, _, body_id = body_name[1:].rpartition(RESERVED)
        return (self.account, self.container, obj), Stub(self.policy_index, self.storage_class, body_id, size, etag)


def without_stub(headers: dict[str, str], *, has_length: bool = True) -> dict[str, str]:
    """Returns the headers of a response as they would be if the object had its body.

    has_length: False for a response whose Content-Length is not the object's, such as a 304.
    """
    stub = Stub.of(headers)
    if stub is None:
        return headers
    shown = {name: value for name, value in headers.items() if name != STUB}
    return shown | {"etag": f'"{stub.etag}"'} | ({"content-length": str(stub.size)} if has_length else {})

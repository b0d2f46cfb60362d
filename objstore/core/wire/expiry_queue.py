"""The entries of the expiry queue, which tell the expirer when to delete objects.

An entry is a row without an object, of size 0 and policy 0, in a container of a system account (container_update.py):

    .expiring_objects / 1795219165 / 1795238402-AUTH_a/photos/cat.jpg
    account             container    the time and the object

The content type gives the kind of entry:

    text/plain;swift_expirer_bytes=<size>    delete the object at that second, if its X-Delete-At still matches
    application/async-deleted                delete the object as of that time, which has five decimals, regardless
                                             of its X-Delete-At; a later object is kept

The container's name is the start of the day minus 0 to 99 seconds, chosen by the hash of the object's name. A day's
rows are thus spread over a hundred containers, and every node computes the same one. Only the expirer removes an entry
of the second kind, so the writer of such an entry may choose any of the hundred.
"""

from dataclasses import dataclass

from objstore.core.hashing import HashSecrets
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.wire.container_update import EMPTY_ETAG, ContainerUpdate

MAX_DELETE_AT = 9_999_999_999
"""Names have ten digits, so that they sort by time."""
_DELETION = "application/async-deleted"
_POLICY = 0
_SPREAD = 100


@dataclass(frozen=True, slots=True)
class ExpiryQueue:
    """Builds the entries of the queue. All fields must be the same on every node.

    account_name: The queue's account, without its leading dot.
    divisor_s: The seconds of expiry time that share a container.
    """

    secrets: HashSecrets
    account_name: str = "expiring_objects"
    divisor_s: int = 86_400

    @property
    def account(self) -> str:
        return f".{self.account_name}"

    def container(self, delete_at_s: int, account: str, container: str, obj: str) -> str:
        """Returns the name of the container for an object's entry."""
        return self._container(delete_at_s, int(self.secrets.hash_path(account, container, obj), 16))

    def expiry(
        self, delete_at_s: int, names: tuple[str, str, str], size: int, at: Timestamp, written_at: Timestamp
    ) -> ContainerUpdate:
        """Returns the entry of an object that expires.

        names: The account, container and object.
        size: The size of the object.
        at: The timestamp of the request that set the expiry time.
        written_at: The timestamp of the object's data.
        """
        return ContainerUpdate(
            "PUT", *self._place(delete_at_s, names), _POLICY, at,
            0, f"text/plain;swift_expirer_bytes={size}", EMPTY_ETAG, content_type_timestamp=written_at,
        )  # fmt: skip

    def removal(self, delete_at_s: int, names: tuple[str, str, str], at: Timestamp) -> ContainerUpdate:
        """Returns the row that removes the entry of expiry(), after the object was deleted or its expiry changed."""
        return ContainerUpdate("DELETE", *self._place(delete_at_s, names), _POLICY, at)

    def deletion(
        self, as_of: Timestamp, names: tuple[str, str, str], at: Timestamp, spread: int | None = None
    ) -> ContainerUpdate:
        """Returns an entry that deletes an object as of `as_of`. `at` is the timestamp of the entry.

        spread: Any number. It selects the day's container in place of the hash of the object's name.
        """
        as_of_s = int(as_of.seconds)
        container = self.container(as_of_s, *names) if spread is None else self._container(as_of_s, spread)
        name = f"{as_of.normal}-{'/'.join(names)}"
        return ContainerUpdate("PUT", self.account, container, name, _POLICY, at, 0, _DELETION, EMPTY_ETAG)

    def _container(self, delete_at_s: int, spread: int) -> str:
        day_s = min(delete_at_s, MAX_DELETE_AT) // self.divisor_s * self.divisor_s
        return f"{max(0, day_s - spread % _SPREAD):010d}"

    def _place(self, delete_at_s: int, names: tuple[str, str, str]) -> tuple[str, str, str]:
        """Returns the account, container and name of the entry."""
        name = f"{min(delete_at_s, MAX_DELETE_AT):010d}-{'/'.join(names)}"
        return self.account, self.container(delete_at_s, *names), name


@dataclass(frozen=True, slots=True)
class ExpiryTask:
    """An entry as the expirer reads it.

    entry: The entry's name, which is needed to remove it.
    at: The time at which the object is to be deleted.
    is_unconditional: Whether the object's X-Delete-At is ignored.
    """

    entry: str
    at: Timestamp
    account: str
    container: str
    obj: str
    is_unconditional: bool = False

    @property
    def path(self) -> str:
        return f"/v1/{self.account}/{self.container}/{self.obj}"


def task_of(entry: str, content_type: str = "") -> ExpiryTask | None:
    """Parses an entry. Returns None for a name that is not a queue entry, which the expirer then ignores."""
    when, dash, path = entry.partition("-")
    parts = path.split("/", 2)
    if not dash or len(parts) != 3 or not all(parts):
        return None
    seconds, dot, decimals = when.partition(".")
    if not (seconds.isascii() and seconds.isdigit() and len(seconds) <= 10):
        return None
    if dot and not (decimals.isascii() and decimals.isdigit()):
        return None
    try:
        at = Timestamp.parse(when)
    except InvalidTimestamp:
        return None
    account, container, obj = parts
    return ExpiryTask(entry, at, account, container, obj, content_type.split(";")[0].strip() == _DELETION)

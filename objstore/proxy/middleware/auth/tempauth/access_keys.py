"""The access keys of tempauth users: pairs of an id and a secret, with which S3 clients sign their requests.

Every user in the ini file has a **default** pair. It is derived from the cluster's hash secrets, the user's name and
the user's key, so it is neither stored nor sent to other nodes, and it becomes invalid when the user's key changes.
Additional pairs are options of the section:

    access_key_<ID> = <account:user> <secret> [until=<time in UTC>] [name=<text>]
    access_key_<ID> = <account:user> revoked

Names are percent-encoded. A line is written once and may be revoked once, but is never otherwise changed or removed.
Nodes can therefore exchange their lines in any order, and a node that missed a revocation cannot undo it.

One further pair may have an id and a secret that the operator chose. Its line is replaced when the choice changes, and
has a verifier in the place of the secret (root_keys.py). The second form is that of release 0.6, which `objstore up`
converts. The words are percent-encoded:

    owner_key = <account:user> <id> scrypt <verifier>
    owner_key = <account:user> <id> <secret>
"""

import base64
import hmac
import re
import secrets
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from urllib.parse import quote, unquote

from objstore.core.hashing import HashSecrets
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.authz.built_in_users import CLUSTER_OWNER
from objstore.proxy.authz.namesakes import generation_name
from objstore.proxy.middleware.auth.tempauth.root_keys import held_secret
from objstore.proxy.middleware.auth.tempauth.tokens import derived_key
from objstore.proxy.middleware.auth.tempauth.users import User
from objstore.runtime.config.settings import SettingProblem
from objstore.runtime.config.site import SitePairing

KEY_LINE = "access_key_"
CHOSEN_LINE = "owner_key"
_CHOSEN_ID_MIN, _CHOSEN_SECRET_MIN = 3, 8
"""The minimum lengths in bytes, which are those of MinIO."""
_CHOSEN_MAX = 1024
_EXPECTED_CHOSEN = "<account:user> <id> scrypt <verifier>, or <account:user> <id> <secret>, each percent-encoded"
_HASHED = "scrypt"
_EXPECTED = "<account:user> <secret> [until=2027-01-31T00:00:00Z] [name=…], or <account:user> revoked"
_REVOKED = "revoked"
_ID = re.compile(r"[A-Za-z0-9]{3,128}")
_SECRET = re.compile(r"[!-~]{16,128}")
_TIME_FORMAT = "%Y-%m-%dT%H:%M:%SZ"
_ID_PREFIX = "OBJ"
_ID_BYTES, _SECRET_BYTES = 11, 25
_NAME_MAX = 100


@dataclass(frozen=True, slots=True)
class KeyPair:
    """An access key.

    identity: The owner, as account:user.
    secret: Empty if the pair was revoked, or if it has a verifier and this process has not been given the secret.
    until_s: The expiry in Unix seconds, or None if the pair never expires.
    is_chosen: True for the pair that the operator chose.
    is_default: True for the pair that is derived from the user's key.
    verifier: What the line of the chosen pair has in the place of the secret.
    """

    id: str
    identity: str
    secret: str = field(repr=False)
    until_s: int | None = None
    name: str = ""
    is_chosen: bool = False
    is_default: bool = field(default=False, compare=False)
    verifier: str = field(default="", repr=False)

    @property
    def option(self) -> str:
        return CHOSEN_LINE if self.is_chosen else KEY_LINE + self.id

    @property
    def value(self) -> str:
        """The value of the pair's line in the ini file."""
        if self.is_chosen:
            proof = (_HASHED, self.verifier) if self.verifier else (self.secret,)
            return " ".join(quote(word, safe=":@") for word in (self.identity, self.id, *proof))
        words = [quote(self.identity, safe=":@"), self.secret or _REVOKED]
        if self.until_s is not None:
            words.append(f"until={self.until}")
        if self.name:
            words.append(f"name={quote(self.name, safe='')}")
        return " ".join(words)

    @property
    def until(self) -> str:
        """The expiry as an ISO 8601 time, or "" if the pair never expires."""
        return "" if self.until_s is None else datetime.fromtimestamp(self.until_s, UTC).strftime(_TIME_FORMAT)

    @property
    def is_revoked(self) -> bool:
        return not (self.secret or self.verifier)

    @property
    def lacks_secret(self) -> bool:
        """Whether these are root keys that this process has not been given."""
        return bool(self.verifier) and not self.secret

    @property
    def is_owners(self) -> bool:
        """Whether this is a pair that `objstore up` prints: the chosen pair, or the owner's default pair."""
        return self.is_chosen or (self.is_default and self.identity == CLUSTER_OWNER)

    def is_valid(self, now_s: float) -> bool:
        return not self.is_revoked and (self.until_s is None or now_s < self.until_s)

    def revoked(self) -> KeyPair:
        return KeyPair(self.id, self.identity, "")

    @classmethod
    def parse(cls, option: str, value: str) -> KeyPair:
        """Parses a line of the ini file. Raises ValueError, whose message never includes the value."""
        if option == CHOSEN_LINE:
            return _parse_chosen(value)
        key_id = option.removeprefix(KEY_LINE)
        if _ID.fullmatch(key_id) is None:
            raise ValueError("the id must have 3 to 128 letters and digits")
        identity, secret, *rest = [*value.split(), "", ""]
        account, _, user = unquote(identity).partition(":")
        if not account or not user:
            raise ValueError("the first word must be account:user")
        pair = cls(key_id, f"{account}:{user}", "" if secret == _REVOKED else secret)
        if not secret or (pair.secret and _SECRET.fullmatch(pair.secret) is None):
            raise ValueError("the second word must be the secret, with 16 to 128 characters")
        for word in filter(None, rest):
            name, _, text = word.partition("=")
            if name == "until":
                pair = replace(pair, until_s=_seconds(text))
            elif name == "name":
                pair = replace(pair, name=unquote(text))
            else:
                raise ValueError("only until= and name= may follow the secret")
        return pair

    @classmethod
    def chosen(cls, key_id: str, identity: str, secret: str) -> KeyPair:
        """Returns the pair with an id and a secret of the operator's choice."""
        return cls(key_id, identity, secret, name="chosen at start", is_chosen=True)

    @classmethod
    def make(cls, identity: str, until_s: int | None, name: str) -> KeyPair:
        """Creates a random pair. Raises ValueError if the name is too long or not printable."""
        if len(name) > _NAME_MAX or not (name.isprintable() or not name):
            raise ValueError(f"the name must have at most {_NAME_MAX} characters, all printable")
        id_, secret = (secrets.token_bytes(size) for size in (_ID_BYTES, _SECRET_BYTES))
        return cls(_id_of(id_), identity, _secret_of(secret), until_s, name)


def chosen_id_problem(key_id: str) -> str:
    """Returns the rule that a chosen id breaks, as the predicate of a sentence, or ""."""
    if "," in key_id:
        return "must not contain a comma, which separates the fields of an S3 signature"
    return _chosen_problem(key_id, _CHOSEN_ID_MIN)


def chosen_secret_problem(secret: str) -> str:
    """Returns the rule that a chosen secret breaks, as the predicate of a sentence, or ""."""
    return _chosen_problem(secret, _CHOSEN_SECRET_MIN)


def _chosen_problem(text: str, bytes_min: int) -> str:
    if re.search(r"[\x00-\x08\x0a-\x1f\x7f\ud800-\udfff]", text):
        return "must be one line of UTF-8 text without control characters"
    if not bytes_min <= len(text.encode()) <= _CHOSEN_MAX:
        return f"must have {bytes_min} to {_CHOSEN_MAX} characters"
    return ""


def _parse_chosen(value: str) -> KeyPair:
    words = [unquote(word) for word in value.split()]
    is_hashed = len(words) == 4 and words[2] == _HASHED and re.fullmatch("[0-9a-f]{64}", words[3]) is not None
    if not (is_hashed or len(words) == 3) or ":" not in words[0]:
        raise ValueError("the line must have account:user, an id, and a verifier or a secret")
    identity, key_id, secret = words[0], words[1], words[-1]
    for what, problem in (("id", chosen_id_problem(key_id)), ("secret", chosen_secret_problem(secret))):
        if problem:
            raise ValueError(f"the {what} {problem}")
    if is_hashed:
        return replace(KeyPair.chosen(key_id, identity, held_secret(secret)), verifier=secret)
    return KeyPair.chosen(key_id, identity, secret)


def _seconds(text: str) -> int:
    try:
        return int(datetime.strptime(text, _TIME_FORMAT).replace(tzinfo=UTC).timestamp())
    except ValueError:
        raise ValueError("until= must be a time such as 2027-01-31T00:00:00Z") from None


def parse_pairs(options: Mapping[str, str]) -> tuple[dict[str, KeyPair], list[SettingProblem]]:
    """Returns the access keys by id, and the problems of invalid access key lines. Other options are skipped."""
    found: dict[str, KeyPair] = {}
    problems: list[SettingProblem] = []
    for option, value in options.items():
        if option.startswith((KEY_LINE, CHOSEN_LINE)):
            try:
                pair = KeyPair.parse(option, value)
            except ValueError as error:
                # The value contains a secret, so it is never shown.
                expected = _EXPECTED_CHOSEN if option == CHOSEN_LINE else _EXPECTED
                problems.append(SettingProblem(option, "***", expected, str(error)))
            else:
                found[pair.id] = pair
    return found, problems


# Default pairs


def cluster_key(cluster: HashSecrets) -> bytes:
    """Returns the key from which tempauth derives other keys. It is the same on all nodes."""
    return derived_key(cluster.prefix + b"\0" + cluster.suffix)


def default_pair(key: bytes, user: User) -> KeyPair:
    """Returns the default pair of a user. `key` is the result of cluster_key()."""

    def digest(purpose: str) -> bytes:
        text = f"objstore access key, {purpose}\0{generation_name(user.identity, user.generation)}\0{user.key}"
        return hmac.digest(key, text.encode("utf-8", "surrogateescape"), "sha256")

    return KeyPair(_id_of(digest("id")), user.identity, _secret_of(digest("secret")), name="default", is_default=True)


def session_key(key: bytes, pair_id: str, secret: str) -> bytes:
    """Returns the key from which the temporary credentials of a pair are derived (proxy/authz/access_keys.py).

    key: The result of cluster_key(). The secret may be a password, and if it were the only input, a holder of temporary
    credentials could find it by brute force.
    """
    text = f"objstore temporary keys\0{pair_id}\0{secret}"
    return hmac.digest(key, text.encode("utf-8", "surrogateescape"), "sha256")


def _id_of(digest: bytes) -> str:
    return _ID_PREFIX + base64.b32encode(digest[:_ID_BYTES], padded=False).decode()[:17]


def _secret_of(digest: bytes) -> str:
    """Encodes a secret as letters and digits, which need no quoting in shells, URLs or configuration files."""
    return base64.b32encode(digest[:_SECRET_BYTES]).decode().lower()


class KeyPairs:
    """All known pairs, by id."""

    def __init__(
        self,
        lines: Mapping[str, KeyPair],
        users: Iterable[User],
        key: Callable[[], bytes],
        site: Callable[[], SitePairing] | None = None,
    ) -> None:
        """Indexes the configured pairs and the default pairs.

        users: The users that have a default pair.
        key: Returns cluster_key(). It is not called if there are no users.
        site: Returns the pairing with a second site. The default pairs of that site are valid too.
        """
        self._users, self._site = list(users), site
        defaults = (default_pair(key(), user) for user in self._users)
        # An empty secret must never verify a signature.
        usable = {key_id: pair for key_id, pair in lines.items() if not pair.lacks_secret}
        self._unusable = lines.keys() - usable.keys()
        self._pairs = {pair.id: pair for pair in defaults} | usable
        self._foreign: tuple[SitePairing | None, dict[str, KeyPair]] = None, {}

    def find(self, key_id: str) -> KeyPair | None:
        """Returns the pair with this id, even if it has expired or was revoked.

        Raises UserDirectoryUnavailable for root keys that this node lacks, because another node may accept them.
        """
        found = self._pairs.get(key_id)
        if found is None and key_id in self._unusable:
            raise UserDirectoryUnavailable("this node has not been started with the cluster's present root keys")
        if found is not None or self._site is None or not key_id.startswith(_ID_PREFIX):
            return found
        if (pairing := self._site()) is not self._foreign[0]:
            pairs = (default_pair(key, user) for key in pairing.foreign_keys("users") for user in self._users)
            self._foreign = pairing, {pair.id: pair for pair in pairs}
        return self._foreign[1].get(key_id)

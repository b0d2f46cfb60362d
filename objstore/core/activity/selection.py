"""The conditions by which a trace or a search selects records."""

import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any
from unicodedata import normalize

from objstore.core.activity.json_lines import RecordFields
from objstore.core.activity.record import APIS
from objstore.core.errors import BadRequest

_TEXT_MAX = 2048
_STATUSES = re.compile(r"([0-9x]{1,3}(,[0-9x]{1,3})*)?")


@dataclass(frozen=True, slots=True)
class RecordFilter:
    """A record must meet all conditions. An empty condition admits every record.

    path: A bucket, or BUCKET/PREFIX.
    user: A user's name, with or without its account, or the ID of an access key.
    status: Statuses separated by commas, in which x stands for any digit, such as 403,5xx.
    api: Values of RequestRecord.api, separated by commas.
    text: A part of any text field or of BUCKET/KEY, in any case.
    errors_only: Only the records that have an error.
    """

    path: str = ""
    user: str = ""
    status: str = ""
    api: str = ""
    text: str = ""
    errors_only: bool = False
    min_duration_us: int = 0

    @classmethod
    def parse(cls, fields: Mapping[str, Any]) -> RecordFilter:
        """Reads the result of to_json(), whose entries are optional. Raises BadRequest."""
        defaults = asdict(cls())
        for name, value in fields.items():
            if name not in defaults:
                raise BadRequest(f"{name[:80]!r} is not a condition; expected one of {', '.join(defaults)}")
            if type(value) is not type(defaults[name]) or len(str(value)) > _TEXT_MAX:
                raise BadRequest(
                    f"{name}: expected a {type(defaults[name]).__name__} of at most {_TEXT_MAX} characters"
                )
        found = cls(**fields)
        if _STATUSES.fullmatch(found.status) is None:
            raise BadRequest(f"status {found.status[:80]!r}: expected statuses such as 403,5xx")
        if found.api and not set(found.api.split(",")) <= set(APIS):
            raise BadRequest(f"api {found.api[:80]!r}: expected some of {','.join(APIS)}")
        return found

    def to_json(self) -> dict[str, Any]:
        return {name: value for name, value in asdict(self).items() if value}

    def admits(self, record: RecordFields) -> bool:
        return (
            record["duration_us"] >= self.min_duration_us
            and (not self.errors_only or bool(record["error"]))
            and (not self.api or record["api"] in self.api.split(","))
            and (not self.user or self.user in (record["user"], record["user"].partition(":")[2], record["access_key"]))
            and (not self.path or self._admits_names(record["bucket"], record["key"]))
            and (not self.status or self._admits_status(str(record["status"])))
            and (not self.text or self._admits_text(record))
        )

    def _admits_names(self, bucket: str, key: str) -> bool:
        wanted, _, prefix = self.path.removeprefix("/").partition("/")
        return bucket == wanted and key.startswith(prefix)

    def _admits_status(self, status: str) -> bool:
        return re.fullmatch(self.status.replace("x", ".").replace(",", "|"), status) is not None

    def _admits_text(self, record: RecordFields) -> bool:
        texts = (f"{record['bucket']}/{record['key']}", *(each for each in record.values() if isinstance(each, str)))
        # A Mac stores an umlaut as two characters, and a keyboard types it as one.
        return normalize("NFC", self.text.lower()) in normalize("NFC", "\n".join(texts).lower())

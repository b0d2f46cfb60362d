"""Records as JSON lines, which is their form in the audit log and in traces (doc/formats/audit-log.md).

Every line is ASCII and has all fields, in a fixed order.
"""

import json
from collections.abc import Iterable
from datetime import UTC, datetime
from functools import lru_cache
from json.encoder import encode_basestring_ascii as _text
from typing import Any

from objstore.core.activity.record import RequestRecord

RecordFields = dict[str, Any]
"""A parsed line."""
_BEGINNING = b'{"time":"'


def json_lines(records: Iterable[RequestRecord], node: str) -> bytes:
    """Returns a line for each record, followed by a line for each of its items."""
    lines, node = [], _text(node)
    for record in records:
        lines.append(_line(record, node))
        if record.items:
            lines += [_line(each, node) for each in record.item_records()]
    return "".join(lines).encode()


def parsed_line(line: bytes) -> RecordFields | None:
    """Returns the fields of a line, or None if a crash has damaged it."""
    try:
        fields: RecordFields | None = json.loads(line) if line.startswith(_BEGINNING) else None
    except ValueError:
        return None
    return fields


def _line(record: RequestRecord, node: str) -> str:
    """Formats a record directly, which takes a third of the time of json.dumps()."""
    (
        at_s, request_id, api, action, account, bucket, key, version_id, user, access_key, client, status, error,
        received, sent, duration_s, first_byte_s, rule, method, path, agent, detail, _, _, _, session,
    ) = record  # fmt: skip
    return (
        f'{{"time":"{_second(int(at_s))}.{int(at_s % 1 * 1e6):06d}Z","node":{node},"request_id":{_text(request_id)},'
        f'"api":"{api}","action":{_text(action)},"account":{_text(account)},"bucket":{_text(bucket)},'
        f'"key":{_text(key)},"version_id":{_text(version_id)},"user":{_text(user)},"access_key":{_text(access_key)},'
        f'"client":{_text(client)},"status":{status:d},"error":{_text(error)},"rule":{_text(rule)},'
        f'"received_bytes":{received},"sent_bytes":{sent},"duration_us":{int(duration_s * 1e6)},'
        f'"first_byte_us":{int(first_byte_s * 1e6)},"method":{_text(method)},"path":{_text(path)},'
        f'"user_agent":{_text(agent)},"detail":{_text(detail)},"session":{_text(session)}}}\n'
    )


@lru_cache(maxsize=8)
def _second(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%S")

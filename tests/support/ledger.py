"""A record of the responses that a scenario's client received, in the form that the final check expects.

    ledger = Ledger(cluster.request)
    ledger.container("c")
    ledger.put("c", "o", b"body")
    ledger.delete("c", "o")

These methods require success. may_put() and similar methods accept any response, and record both the old and the new
state as possible.
"""

import hashlib
import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from tests.support.final_check import ABSENT

Request = Callable[..., tuple[int, dict[str, str], bytes]]
"""The signature of Cluster.request."""


class Ledger:
    """Sends requests and records their effects in `expected` and `joined`, which are the inputs of FinalCheck."""

    def __init__(self, request: Request) -> None:
        self._request = request
        self.expected: dict[str, dict[str, frozenset[str]]] = {}
        self.joined: dict[str, str] = {}

    def container(self, name: str, headers: Mapping[str, str] | None = None) -> None:
        self._must((201, 202), "PUT", f"/{name}", None, headers)
        self.expected.setdefault(name, {})

    def put(self, container: str, name: str, body: bytes = b"", headers: Mapping[str, str] | None = None) -> None:
        self._must((201,), "PUT", f"/{container}/{name}", body, headers)
        self.expected[container][name] = frozenset({_etag(body)})

    def large(self, container: str, name: str, bodies: Sequence[bytes]) -> None:
        """Uploads a large object whose segments are name.0, name.1 and so on, in the same container."""
        manifest = []
        for number, body in enumerate(bodies):
            self.put(container, f"{name}.{number}", body)
            path = f"/{container}/{name}.{number}"
            manifest.append({"path": path, "etag": _etag(body), "size_bytes": len(body)})
        sent = json.dumps(manifest).encode()
        self._must((201,), "PUT", f"/{container}/{name}", sent, query="?multipart-manifest=put")
        etag = _etag("".join(map(_etag, bodies)).encode())
        self.joined[etag] = _etag(b"".join(bodies))
        self.expected[container][name] = frozenset({etag})

    def post(self, container: str, name: str, headers: Mapping[str, str]) -> None:
        self._must((202,), "POST", f"/{container}/{name}", None, headers)

    def delete(self, container: str, name: str) -> None:
        self._must((204,), "DELETE", f"/{container}/{name}")
        self.expected[container][name] = frozenset({ABSENT})

    def may_put(self, container: str, name: str, body: bytes) -> int:
        """Returns the status of a PUT. After any status but 201, the write may still take effect, now or later."""
        status, _, _ = self._request("PUT", f"/{container}/{name}", body)
        before = self.expected[container].get(name, frozenset({ABSENT}))
        self.expected[container][name] = frozenset({_etag(body)}) | (frozenset() if status == 201 else before)
        return status

    def may_post(self, container: str, name: str, headers: Mapping[str, str]) -> int:
        """Returns the status of a POST. The scenario itself tracks which metadata is possible."""
        status, _, _ = self._request("POST", f"/{container}/{name}", None, headers)
        return status

    def is_gone(self, container: str, name: str) -> None:
        """Records that an object disappeared without a DELETE, because it expired or its account was deleted."""
        self.expected[container][name] = frozenset({ABSENT})

    def _must(self, allowed: tuple[int, ...], *request: Any, query: str = "") -> None:
        status, _, body = self._request(*request, query=query)
        assert status in allowed, f"{request[:2]}: {status} {body[:300]!r}"


def _etag(body: bytes) -> str:
    return hashlib.md5(body).hexdigest()

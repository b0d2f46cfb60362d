"""The requests of `objstore replicate`. They carry a token, so an operator can send them for any account."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from objstore.client.account import Account
from objstore.client.errors import ClientError, RequestRefused
from objstore.client.exchange import BytesBody
from objstore.client.s3 import S3Refused, refusal_of, response_document
from objstore.core.bucket_replication.rules import ReplicationRule, ReplicationRules
from objstore.core.unchanged import IF_SETTING, digest_of
from objstore.http.s3_documents import text_in
from objstore.http.status import HTTPStatus, is_success
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.replication_document import render_replication_rules, replication_rules_of

JsonObject = Mapping[str, Any]
_REFUSALS = (400, 403, 404, 409, 412, 501)
_TOO_OLD = "this cluster cannot replicate buckets; upgrade it"


@dataclass(frozen=True, slots=True)
class ReplicatedBucket:
    """Every method raises ClientError."""

    account: Account
    name: str

    def rules(self) -> tuple[ReplicationRules, str]:
        """Returns the rules, and their digest for store()."""
        try:
            body = self._request("GET", "replication")
        except S3Refused as error:
            if error.code != "ReplicationConfigurationNotFoundError":
                raise
            return ReplicationRules(()), digest_of(None)
        listed = response_document(self._request("GET", "replication-targets"), "ReplicationTargets")
        try:
            return replication_rules_of(body, [text_in(each, "Name") or "" for each in listed], str), digest_of(body)
        except S3Error as error:
            raise ClientError(f"the cluster's rules cannot be read by this release: {error.message}") from None

    def store(self, rules: Sequence[ReplicationRule], role: str, digest: str = "") -> None:
        """digest: Makes the request fail unless the stored rules are still those that were read."""
        body = render_replication_rules(ReplicationRules(rules, role)) if rules else b""
        self._request("PUT" if rules else "DELETE", "replication", body, {IF_SETTING: digest} if digest else None)

    def status(self) -> JsonObject:
        return _object(self._request("GET", "replication-status"))

    def compare(self, arn: str, *, repairs: bool) -> list[str]:
        """Starts a resync or a verification of one destination, or of all if `arn` is "". Returns their ids."""
        body = self._request("PUT", "replication-reset" if repairs else "replication-verify", arn=arn)
        return [each["resetid"] for each in _object(body)["target"]]

    def _request(
        self, method: str, subresource: str, body: bytes = b"", headers: Mapping[str, str] | None = None, **more: str
    ) -> bytes:
        query = {"s3": subresource, "method": method, **more}
        verb, content = ("GET", None) if method == "GET" else ("POST", BytesBody(body))
        response = self.account.session.request(
            verb, f"/{self.name}", query=query, headers=headers, body=content, also=_REFUSALS
        )
        if is_success(response.status):
            return response.body
        if not response.body.startswith(b"<?xml"):
            raise RequestRefused(f"{self.name}: status {response.status}", response.status)
        error = response_document(response.body, "Error")
        message = text_in(error, "Detail") or text_in(error, "Message") or ""
        raise refusal_of(self.name, response.status, text_in(error, "Code") or "", message)


def target_request(account: Account, action: str, fields: JsonObject | None) -> list[JsonObject]:
    """Lists the targets, or adds, sets or removes one and returns it. Raises ClientError."""
    method, body = ("POST", BytesBody(json.dumps(fields).encode())) if action else ("GET", None)
    query, also = {"replication-targets": action, "limit": "1"}, (HTTPStatus.BAD_REQUEST, HTTPStatus.FORBIDDEN)
    response = account.session.request(method, query=query, body=body, also=also)
    if not is_success(response.status):
        is_plain = response.headers.get("content-type", "").startswith("text/plain")
        why = response.body.decode(errors="replace") if is_plain else "only an operator may manage targets"
        raise RequestRefused(why, response.status)
    return list(_object(response.body)["targets"])


def _object(body: bytes) -> JsonObject:
    try:
        found = json.loads(body)
    except ValueError:
        found = None
    if not isinstance(found, dict):
        raise ClientError(_TOO_OLD)
    return found

"""The permission to read that a request needs if it makes replication export objects (doc/s3-replication.md).

The daemon checks each version against the rights of its rule's author (jobs/copier/exports.py). The checks
here refuse a rule that could not work, and keep other users from widening or redirecting what an author exports.
"""

from collections.abc import Iterable
from dataclasses import replace
from functools import cache
from urllib.parse import urlencode

from objstore.core.bucket_replication.rules import ReplicationRule, ReplicationRules
from objstore.core.info import ContainerInfo
from objstore.core.names import wsgi_of
from objstore.core.object_tags import TAGS_HEADER
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse, call, child_environ
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.authz.evaluation import session_policy_of
from objstore.proxy.authz.exports import ExportedRead, export_denial
from objstore.proxy.authz.operation import KeyCoverage
from objstore.proxy.bucket_replication.authors import RuleAuthor, stored_author
from objstore.proxy.object_layer.service import ObjectService
from objstore.proxy.s3.call import SOURCE, S3Call
from objstore.proxy.s3.protocol.errors import S3Error


class ExportRights:
    """The rights of one caller in one bucket. The methods raise S3Error and UserDirectoryUnavailable."""

    def __init__(self, caller: Environ, account: str, bucket: str, info: ContainerInfo) -> None:
        """caller: A request that the auth filters have identified."""
        self._caller, self._account, self._bucket = caller, account, bucket
        self._has_versions = info.has_versions
        has_users = keys.AUTHORIZE in caller
        self._author = RuleAuthor.of_request(caller, account, bucket, info) if has_users else None
        # The policy of a session is not stored with the rule, so it has to be satisfied once and for all.
        self._is_confined_later = session_policy_of(caller) is None

    @classmethod
    def of_call(cls, s3: S3Call, info: ContainerInfo) -> ExportRights:
        found = _Identified()
        return cls(found.caller(s3.subrequest("HEAD", facts={keys.OBJECT_CALL: found})), s3.account, s3.bucket, info)

    @classmethod
    def of_request(cls, app: WSGIApp, environ: Environ, account: str, bucket: str, info: ContainerInfo) -> ExportRights:
        """app: The rest of the pipeline, with the auth filters."""
        found, probe = _Identified(), child_environ(environ, "HEAD", wsgi_of(f"/v1/{account}/{bucket}"), source=SOURCE)
        return cls(found.caller(call(app, probe | {keys.OBJECT_CALL: found})), account, bucket, info)

    def with_authors(self, wanted: ReplicationRules, former: ReplicationRules) -> ReplicationRules:
        """Makes the caller the author of the rules. One that the caller may not read must be unchanged or disabled.

        Clients send the whole configuration in order to change one rule, so such a rule keeps its author.
        """
        author = "" if self._author is None else self._author.dump()
        authors = {_export_of(rule): rule.author for rule in former.enabled}
        may_author, rules = cache(self._may_author), []
        for rule in wanted.rules:
            if not rule.is_enabled or may_author(rule.prefix or "", rule.tags):
                rules.append(replace(rule, author=author))
            elif _export_of(rule) in authors:
                rules.append(replace(rule, author=authors[_export_of(rule)]))
            else:
                raise self._refusal("A replication rule copies only what its author may read", rule)
        return ReplicationRules(rules, wanted.role)

    def require_all(self, rules: Iterable[ReplicationRule], what: str) -> None:
        """Refuses `what` unless the caller is the author of each rule, or may read everything that it could copy."""
        others = {rule.prefix or "": rule for rule in rules if not self._is_author(rule)}
        for prefix, rule in others.items():
            if not self._may(self._all_with(prefix)):
                raise self._refusal(f"{what} needs permission to read everything that another user's rule copies", rule)

    def _is_author(self, rule: ReplicationRule) -> bool:
        if not (rule.author and self._author and self._is_confined_later):
            return False
        return self._author.is_same_user(stored_author(rule.author))

    def _may_author(self, prefix: str, tags: tuple[tuple[str, str], ...]) -> bool:
        """Tries an object that no policy names. The daemon applies the Denies that concern only some objects."""
        read = self._all_with(prefix)
        if self._is_confined_later:
            read = replace(read, stored={TAGS_HEADER: urlencode(tags)}, extent=KeyCoverage.OBJECT)
        return self._may(read)

    def _all_with(self, prefix: str) -> ExportedRead:
        return ExportedRead.of_all(self._account, self._bucket, prefix, has_versions=self._has_versions)

    def _may(self, read: ExportedRead) -> bool:
        denied = export_denial(self._caller, read)
        if denied is not None and denied.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            raise S3Error("ServiceUnavailable")
        return denied is None

    def _refusal(self, why: str, rule: ReplicationRule) -> S3Error:
        read = self._all_with(rule.prefix or "")
        needs = f"For the rule {rule.id!r}, that is {self._bucket}/{read.key}, which needs {read.needs}."
        return S3Error("AccessDenied", f"{why}. {needs}")


class _Identified:
    """An ObjectCall that only keeps its request, in which the auth filters have identified the caller."""

    def __init__(self) -> None:
        self._environ: Environ | None = None

    def __call__(self, objects: ObjectService, request: ObjectRequest) -> SubResponse:
        self._environ = request.environ
        return request.respond(Response(HTTPStatus.NO_CONTENT))

    def caller(self, response: SubResponse) -> Environ:
        response.discard()
        if self._environ is not None:
            return self._environ
        if response.is_success:
            raise S3Error("NotImplemented", "Replication needs the filter versioned_writes in the proxy's pipeline.")
        raise S3Error("ServiceUnavailable")


def _export_of(rule: ReplicationRule) -> tuple[object, ...]:
    """Returns what a rule sends, and where. Clients such as mc spell out the defaults of a rule that they send back."""
    switches = rule.copies_existing, rule.copies_deletions, rule.copies_replica_changes, rule.copies_delete_markers
    return rule.destination, rule.prefix or "", frozenset(rule.tags), rule.skips_kms_objects, *map(bool, switches)

"""Limits what leaves a bucket: the versions that a rule's author may read, with ACLs that name no local user."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from objstore.client.copying.stores import ChangeResult, Outcome
from objstore.client.copying.version import ObjectVersion
from objstore.core.bucket_replication.progress import ReplicationFlow
from objstore.core.bucket_replication.rules import ReplicationRules
from objstore.core.object_tags import TAGS_HEADER
from objstore.core.uploads import is_upload_path
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.authz.bucket_access import OBJECT_ACL
from objstore.proxy.authz.exports import ExportedRead, export_denial
from objstore.proxy.bucket_replication.authors import stored_author
from objstore.proxy.bucket_replication.portable_acl import portable_acl
from objstore.proxy.object_layer.replicas.headers import OF_SITES
from objstore.runtime.config.errors import ConfigError


class _Undecided(Exception):
    """The author's rights could not be read."""


class ExportCheck:
    """The check of one flow.

    services: An environ with the proxy's services.
    auth: Returns the same from a pipeline with this node's auth filters. It raises ConfigError.
    """

    def __init__(self, flow: ReplicationFlow, services: Environ, auth: Callable[[], Environ] | None) -> None:
        self._flow, self._services, self._auth = flow, services, auth or (lambda: services)

    def exported(
        self,
        version: ObjectVersion,
        rules: ReplicationRules,
        wanted_by: Callable[[ReplicationRules], ObjectVersion | None],
    ) -> ObjectVersion | ChangeResult | None:
        """Returns what to send of a version, or None if no rule wants it.

        A version that only the rules of authors without access want is refused, and not skipped. The status then shows
        that the destination lacks it, and it follows once the author may read it.
        """
        wanted = wanted_by(rules)
        if wanted is None or any(rule.is_site for rule in rules.rules):
            return wanted
        concerned = rules.for_key(version.key)
        try:
            objections = {each: self._objection(each, version) for each in {rule.author for rule in concerned}}
        except (_Undecided, UserDirectoryUnavailable, ConfigError) as error:
            return ChangeResult(Outcome.UNAVAILABLE, f"the rights of the rule's author are unknown: {error}")
        if refused := [rule for rule in concerned if objections[rule.author]]:
            permitted = [rule for rule in concerned if not objections[rule.author]]
            if not permitted or (wanted := wanted_by(ReplicationRules(permitted))) is None:
                return ChangeResult(Outcome.REFUSED, objections[refused[0].author])
        native = {name: value for name, value in wanted.native.items() if name not in OF_SITES}
        return replace(wanted, acl=portable_acl(wanted.acl), native=native)

    def _objection(self, stored: str, version: ObjectVersion) -> str:
        """Returns why an author may not export a version, or "". A rule of release 0.4 has no author."""
        if not stored:
            return ""
        author = stored_author(stored)
        caller = author.request(self._services, self._auth())
        if caller is None:
            return (
                f"the rule's author {author.name} has been removed or disabled; store the rules again as another user"
            )
        for read in self._reads(version):
            if (denied := export_denial(caller, read)) is None:
                continue
            if denied.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                raise _Undecided(f"too few servers have responded (status {denied.status})")
            what = "it" if read.stored is not None else "one of its segments"
            return f"the rule's author {author.name} may not read {what}, which needs {read.needs}"
        return ""

    def _reads(self, version: ObjectVersion) -> Iterator[ExportedRead]:
        """Yields the read of the version, and those of its segments if it is a static large object."""
        flow, stored = self._flow, {TAGS_HEADER: version.tags.value, OBJECT_ACL: version.acl.value}
        yield ExportedRead(flow.account, flow.bucket, version.key, version.id if version.is_versioned else "", stored)
        for place in dict.fromkeys(part.place for part in version.parts):
            if place and not is_upload_path(f"/{place}"):
                container, _, name = place.partition("/")
                yield ExportedRead(flow.account, container, name)

"""Admits the effects of one replica on its bucket (proxy/authz/admission.py)."""

from collections.abc import Mapping
from dataclasses import replace

from objstore.client.copying.version import ObjectVersion, Stamped, VersionKind
from objstore.core.object_lock import VersionLock
from objstore.core.replicas import SENDER
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response, response_for_error
from objstore.proxy.authz.admission import VersionAccess, VersionEffect, VersionState
from objstore.proxy.authz.admission_check import CallerCheck, admission_refusal, without_refused_acl
from objstore.proxy.authz.reasons import PolicyRefusal
from objstore.proxy.authz.s3_acl import stored_grants
from objstore.proxy.object_layer.replicas.headers import described, posted_entries
from objstore.proxy.object_layer.replicas.holds import lifted_hold

_NOT_ITS_OWN = "The sender has not replicated the object that the target has under this key."


class SenderTerms:
    """What one sender may do to one key.

    access: The route, the bucket, the caller and the time, which all effects have in common.
    shared_before_s: The sender has what clients of this cluster have changed before this time.
    """

    def __init__(self, access: VersionAccess, check: CallerCheck, shared_before_s: float = 0.0) -> None:
        self._access, self._check, self._shared_before_s = access, check, shared_before_s

    @property
    def sender(self) -> str:
        """The value of the header SENDER, or '' for the paired site."""
        return self._access.caller

    def lifted_hold(self, headers: Mapping[str, str]) -> str | None:
        return lifted_hold(headers, self.sender, self._shared_before_s)

    def refusal(
        self, effect: VersionEffect, wanted: VersionState | None, stored: VersionState | None = None
    ) -> Response | None:
        access = replace(self._access, effect=effect, wanted=wanted, stored=stored)
        refused = admission_refusal(access, self._check)
        if refused is not None and isinstance(refused.error, PolicyRefusal) and access.is_of_other_writer:
            return response_for_error(HTTPStatus.FORBIDDEN, PolicyRefusal(f"{_NOT_ITS_OWN} {refused.error}"))
        return refused

    def without_refused_acl(self, version: ObjectVersion) -> ObjectVersion:
        """Makes a version private if the sender could not give a new object its ACL."""
        access = replace(self._access, wanted=VersionState(grants=state_of(version).grants))
        # Without its time, the private ACL of this bucket does not travel back to the source.
        return version if without_refused_acl(access, self._check) is access else replace(version, acl=Stamped(""))


def state_of(version: ObjectVersion) -> VersionState:
    return VersionState(
        size_bytes=version.size_bytes,
        grants=stored_grants(version.acl.value) if version.acl.value else None,
        tags=version.tags.value,
        lock=VersionLock(version.retention.value, version.hold.value),
        encryption=version.encryption,
        storage_class=version.storage_class,
        metadata=(version.headers, version.metadata, posted_entries(version)),
        expires="delete-at" in version.native,
        is_marker=version.kind is not VersionKind.OBJECT,
        is_null=version.id == NULL,
    )


def stored_state(headers: Mapping[str, str], *, is_null: bool) -> VersionState:
    """Returns the state of a stored version. What a client has written to the paired site is an original."""
    version = described("", NULL, headers)
    sender = headers.get(SENDER, "") if version.is_replica and not version.is_from_pair else None
    return replace(state_of(version), is_null=is_null, sender=sender)

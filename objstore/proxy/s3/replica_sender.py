"""The client that sends replicas to a bucket, and the evaluation of its permissions for each key."""

import time
from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from objstore.core.names import ClientPath, quoted, wsgi_of
from objstore.core.reference_limits import Scope
from objstore.core.replicas import SHARED_BEFORE, SITE_PEER
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, response_for_error
from objstore.http.wsgi.subrequest import SubResponse, call_with_errors
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.authz.admission import AccessRoute, Admission, VersionAccess, VersionEffect, VersionState, admit
from objstore.proxy.authz.admission_check import bucket_terms
from objstore.proxy.authz.check import denial, policy_denial
from objstore.proxy.authz.evaluation import names_of
from objstore.proxy.authz.operation import GrantedBy, KeyCoverage, Permission, Values
from objstore.proxy.authz.reasons import PolicyRefusal
from objstore.proxy.authz.request_parser import operation_of
from objstore.proxy.object_layer.replicas.terms import SenderTerms
from objstore.proxy.object_layer.service import ObjectService
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error

_OF_REFERENCES = admit(VersionAccess(VersionEffect.CREATE, AccessRoute.SENDER, wanted=VersionState(is_reference=True)))


class ReplicaSender:
    """The client of a call. The constructor raises S3Error."""

    def __init__(self, call: S3Call) -> None:
        self.call, self.is_site = call, bool(call.environ.get(SITE_PEER))
        if call.signed is None and not self.is_site:
            raise S3Error("AccessDenied", "Replicas are accepted only in a signed request.")
        self.info = call.bucket_info
        if not self.info.exists:
            raise S3Error("NoSuchBucket", fields={"BucketName": call.bucket})
        self._environ: Environ = {}
        if not self.is_site:
            response = call.subrequest("HEAD", facts={keys.OBJECT_CALL: self._identify})
            if not (response.is_success and self._environ):
                raise call.failure(response)

    def _identify(self, objects: ObjectService, request: ObjectRequest) -> SubResponse:
        self._environ = request.environ  # The auth filters have identified the client in it.
        return request.respond(Response(HTTPStatus.NO_CONTENT))

    def terms(self, key: str) -> SenderTerms:
        bucket = bucket_terms(ClientPath("v1", self.call.account, self.call.bucket, key), self.info)
        route = AccessRoute.SITE if self.is_site else AccessRoute.SENDER
        user = quoted(next((name for name in names_of(self._environ, bucket.owner) if ":" in name), ""))
        access = VersionAccess(VersionEffect.CREATE, route, bucket, caller=user, now_s=time.time())
        return SenderTerms(access, partial(self._check, key), self.call.environ.get(SHARED_BEFORE, 0.0))

    def denial(self, key: str | None, action: str) -> Response | None:
        """Returns the response that refuses an action on a key, or on the bucket."""
        if self.is_site:
            return None
        return denial(self._probe(key, action, {}), self.info.read_acl if key is None else None, self.info)

    def may_refer_to(self, scope: Scope) -> bool:
        """Returns whether a replicated reference may lead to all objects of a scope. Raises S3Error."""
        key, extent = (f"{scope.name}*", KeyCoverage.PREFIX) if scope.is_prefix else (scope.name, KeyCoverage.KEY)
        refused = self._refusal(key, _OF_REFERENCES.on_targets, {}, extent)
        if refused is not None and refused.status != HTTPStatus.FORBIDDEN:
            raise self.call.failure(call_with_errors(refused, {}))
        return refused is None

    def _check(self, key: str, admission: Admission) -> Response | None:
        return self._refusal(key, admission.permissions, admission.values)

    def _refusal(
        self, key: str, permissions: Iterable[Permission], values: Values, extent: KeyCoverage = KeyCoverage.OBJECT
    ) -> Response | None:
        for each in permissions:
            probe, needs_grant = self._probe(key, each.action, values, extent), each.granted_by is not GrantedBy.DEFAULT
            refused = denial(probe, None, self.info) if needs_grant else policy_denial(probe)
            if refused is not None and refused.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
                why = "The sender needs" if needs_grant else "A policy denies the sender"
                return response_for_error(HTTPStatus.FORBIDDEN, PolicyRefusal(f"{why} {each.action}."))
            if refused is not None:
                return refused
        return None

    def _probe(self, key: str | None, action: str, values: Values, extent: KeyCoverage = KeyCoverage.OBJECT) -> Request:
        call = self.call
        asked = call.environ[keys.S3_REQUEST]._replace(
            action=action, further=(), container=call.bucket, obj=key, values=values
        )
        path, method = wsgi_of(call.path(call.account, call.bucket, key)), "HEAD" if key is None else "POST"
        probe = {**self._environ, keys.S3_REQUEST: asked, "REQUEST_METHOD": method, "PATH_INFO": path}
        probe.pop(keys.OPERATION, None)
        probe[keys.OPERATION] = replace(operation_of(probe), extent=extent)
        return Request(probe)

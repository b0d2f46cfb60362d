"""The requests that a site which is not active refuses in front of its pipeline, and their records.

A refused request never enters the pipeline, where it could have effects. It passes only its own instances of the
filters that give it an id and record it. A separate OPTIONS request provides the means to identify its client.
"""

import json
import time
from collections.abc import Iterable
from contextlib import suppress
from typing import NamedTuple
from xml.sax.saxutils import escape

from objstore.cluster.configuration.agreement import filter_section
from objstore.core.activity.record import ADMIN
from objstore.core.errors import DomainError
from objstore.core.names import wsgi_of
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import call, child_environ
from objstore.proxy.authz.access_keys import CombinedAccessKeys, is_signed
from objstore.proxy.authz.iam.service import IDENTITIES
from objstore.proxy.middleware import catch_errors
from objstore.proxy.middleware.monitoring import proxy_logging
from objstore.proxy.s3.auth.authentication import Authentication
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.minio_admin import policies, service_accounts, users
from objstore.proxy.s3.minio_admin.endpoint import is_admin_request
from objstore.proxy.s3.protocol.query import query_of
from objstore.proxy.s3.protocol.target import target_of
from objstore.proxy.s3.settings import S3Settings
from objstore.proxy.s3.website.hosts import HostRoute, route_of_host
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.inifile import IniFile

_ADMIN_PREFIX = "/minio/admin/v3/"
_IDENTITY_ROUTES = frozenset({*users.ROUTES, *policies.ROUTES, *service_accounts.ROUTES})
"""The routes of MinIO's admin API that change only an IAM directory."""
_SWIFT_PATHS = ("/v1/", "/v1.0/")
_REFUSAL = "objstore.site_refusal"


class SiteRefusal(NamedTuple):
    """code: The S3 error. rule: The reason in the audit log."""

    status: int
    code: str
    message: str
    rule: str


class SiteRefusals:
    """pipeline: The proxy's pipeline. ini: Its configuration, or None for the defaults."""

    def __init__(self, pipeline: WSGIApp, ini: IniFile | None) -> None:
        def pairs(name: str) -> dict[str, str]:
            section = None if ini is None else filter_section(ini, name)
            return {} if ini is None or section is None else ini.pairs(section)

        self._pipeline = pipeline
        self._s3 = settings_for(S3Settings, pairs("s3api"), {})
        self._storage_domains = tuple(domain.lower().strip(".") for domain in self._s3.storage_domain)
        logged = proxy_logging.filter_factory(pairs("proxy_logging"))(self._respond)
        self._recorded = catch_errors.filter_factory(pairs("catch_errors"))(logged)

    def changes_only_identities(self, environ: Environ) -> bool:
        """Returns whether `mc admin` changes IAM. Under the host of a bucket, the same path names an object."""
        if not self._is_admin(environ):
            return False
        route = environ["REQUEST_METHOD"], environ["PATH_INFO"].removeprefix(_ADMIN_PREFIX)
        # The pipeline refuses another version of the API with the status at which clients fall back.
        return route in _IDENTITY_ROUTES or not environ["PATH_INFO"].startswith(_ADMIN_PREFIX)

    def refuse(self, environ: Environ, start_response: StartResponse, refusal: SiteRefusal) -> Iterable[bytes]:
        environ[_REFUSAL] = refusal
        return self._recorded(environ, start_response)

    def response(self, environ: Environ, refusal: SiteRefusal) -> Response:
        """Returns the response in the form of the request's API, and notes its reason."""
        notes, headers = notes_of(environ), {"retry-after": "1"} if refusal.status >= 500 else {}
        notes.error, notes.rule = refusal.code, refusal.rule
        if self._is_admin(environ):
            kind, body = "application/json", json.dumps({"Code": refusal.code, "Message": refusal.message})
        elif self._is_swift(environ):
            kind, body = "text/plain; charset=UTF-8", refusal.message
        else:
            kind = "application/xml"
            body = f"<Error><Code>{refusal.code}</Code><Message>{escape(refusal.message)}</Message></Error>"
        return Response(refusal.status, {"content-type": kind, **headers}, body.encode())

    def _respond(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        with suppress(DomainError):  # A client with invalid credentials is recorded without a name.
            if self._is_swift(environ):
                account = "/".join(environ["PATH_INFO"].split("/", 3)[:3])
                notes_of(environ).groups = self._probe(environ, account).get(keys.REMOTE_USER, "")
            else:
                self._note_s3_request(environ)
        return self.response(environ, environ[_REFUSAL])(environ, start_response)

    def _note_s3_request(self, environ: Environ) -> None:
        environ[keys.IS_S3] = True
        notes, host, signed = notes_of(environ), self._host(environ), None
        target = target_of("/", None) if self._is_admin(environ) else target_of(environ["PATH_INFO"], host.bucket)
        notes.bucket, notes.key = target.bucket or "", target.key or ""
        if self._is_admin(environ):
            name = environ["PATH_INFO"].removeprefix(_ADMIN_PREFIX)[:64]
            notes.api, notes.action = ADMIN, "".join(filter(str.isalnum, name.title()))
        request = self._probe(environ, "/info") | environ
        query = query_of(request).values
        if is_signed(request):
            identities = request[IDENTITIES]
            authentication = Authentication(CombinedAccessKeys([identities, identities.external_users]), self._s3)
            signed = authentication.signed(request, query, time.time(), host.bucket)
            notes.user, notes.counts_as = signed.key.user, signed.key.counts_as
        if target.bucket is not None:
            s3 = S3Call(self._pipeline, request, target, query, signed, None, self._s3)
            notes.add_decision({"PATH_INFO": wsgi_of(s3.path(s3.account, s3.bucket, target.key))}, False)

    def _probe(self, environ: Environ, path: str) -> Environ:
        """Returns an environ that has the proxy's services, and the user of the request's token."""
        probe = child_environ(environ, "OPTIONS", path, source="site")
        call(self._pipeline, probe).discard()
        return probe

    def _host(self, environ: Environ) -> HostRoute:
        return route_of_host(environ.get("HTTP_HOST", ""), self._storage_domains, self._s3.website_domain)

    def _is_admin(self, environ: Environ) -> bool:
        host = self._host(environ)
        return self._s3.enabled and not host.is_website and is_admin_request(environ, host.bucket)

    def _is_swift(self, environ: Environ) -> bool:
        is_for_bucket = is_signed(environ) or self._host(environ).bucket is not None
        return not is_for_bucket and environ["PATH_INFO"].startswith(_SWIFT_PATHS)

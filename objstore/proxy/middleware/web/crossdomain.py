"""The crossdomain filter, which serves /crossdomain.xml. It tells Flash and similar clients which sites have access."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from objstore.http.status import HTTPStatus
from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.access_keys import is_signed
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import Settings, reads, setting, text

PATH = "/crossdomain.xml"
_FRAME = """\
<?xml version="1.0"?>
<!DOCTYPE cross-domain-policy SYSTEM "http://www.adobe.com/xml/dtds/cross-domain-policy.dtd" >
<cross-domain-policy>
{}
</cross-domain-policy>"""


@dataclass(frozen=True)
class CrossdomainSettings(Settings):
    cross_domain_policy: str = setting(
        '<allow-access-from domain="*" secure="false" />', text, "The XML content of the cross-domain-policy element."
    )


class Crossdomain:
    def __init__(self, app: WSGIApp, settings: CrossdomainSettings) -> None:
        self._app = app
        self._body = _FRAME.format(settings.cross_domain_policy).encode()

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        # A signed request is an S3 request for an object of this name, in the bucket that the host names.
        if environ["PATH_INFO"] == PATH and environ["REQUEST_METHOD"] == "GET" and not is_signed(environ):
            return Response(HTTPStatus.OK, {"content-type": "application/xml"}, self._body)(environ, start_response)
        return self._app(environ, start_response)


@reads(CrossdomainSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Crossdomain]:
    settings = settings_for(CrossdomainSettings, global_conf, local_conf)
    capabilities.register("crossdomain")
    return lambda app: Crossdomain(app, settings)

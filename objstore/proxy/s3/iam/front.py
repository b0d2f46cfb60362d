"""The parts of IAM that the s3api filter holds, and its handling of requests of the Swift API."""

from objstore.core.errors import InvalidName
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.response import Response, page
from objstore.proxy.s3.auth.authentication import Authentication
from objstore.proxy.s3.auth.sessions import BEARER_PREFIX
from objstore.proxy.s3.iam.endpoint import IamEndpoint, is_token_iam_request
from objstore.proxy.s3.iam.openid import OpenIdVerifier
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.settings import S3Settings
from objstore.runtime.clock import Clock
from objstore.runtime.config.errors import ConfigError, with_location
from objstore.runtime.config.settings import SettingProblem


class IamFront:
    """verifier is None if no OpenID Connect issuer is configured."""

    def __init__(self, app: WSGIApp, settings: S3Settings, clock: Clock) -> None:
        """Raises ConfigError."""
        self._clock = clock
        issuers = settings.openid_issuers
        self.endpoint = IamEndpoint(app, issuers)
        try:
            self.verifier = OpenIdVerifier(issuers, settings.openid_ca_file or None, clock) if issuers else None
        except ValueError as error:
            problem = SettingProblem(
                "openid_ca_file", settings.openid_ca_file, "a PEM file of certificates", str(error)
            )
            raise ConfigError(with_location([problem], "configuration", "filter:s3api")) from None

    def intercept(self, environ: Environ, authentication: Authentication) -> Response | None:
        """Identifies a role's session by its token, and serves POST ?iam. Returns None if the request goes on."""
        token: str = environ.get("HTTP_X_AUTH_TOKEN", "")
        # STS_ may also be the reseller prefix of an auth filter, whose tokens have no dot.
        if token.startswith(BEARER_PREFIX) and "." in token:
            try:
                authentication.role_session(token, self._clock.now().seconds).identify(environ)
            except S3Error as error:
                return _refusal(environ, error)
        try:
            is_iam = is_token_iam_request(environ)
        except InvalidName:
            return None
        return self.endpoint.respond_to_token(environ, self._clock.now().seconds) if is_iam else None


def _refusal(environ: Environ, error: S3Error) -> Response:
    if error.status == HTTPStatus.SERVICE_UNAVAILABLE:
        response = page(error.status, error.message)
    else:
        headers = {"www-authenticate": 'Swift realm="unknown"'}
        response = page(HTTPStatus.UNAUTHORIZED, "The role's session has expired or is invalid.", headers)
    if environ["REQUEST_METHOD"] == "HEAD":
        response.body = b""
    return response

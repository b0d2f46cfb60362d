"""The formpost filter, which lets a browser form upload files without JavaScript and without the user's credentials.

    POST /v1/account/container[/prefix], multipart/form-data, with these fields followed by the files:
        [redirect] max_file_size max_file_count expires signature [x_delete_at | x_delete_after]

The signature covers the path, redirect, max_file_size, max_file_count and expires. It is made with a key of the account
or of the container, as for temporary URLs. Each file is stored as the object <prefix><file name>.

The response is 201, or a redirect that carries the status and a message. A form with an invalid signature is never
redirected, because its redirect URL was not chosen by a trusted party.

Source: Swift API guide, "Form POST middleware".
"""

import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from urllib.parse import quote, urlencode

from objstore.core.errors import ClientDisconnected
from objstore.core.names import ClientPath, wsgi_of
from objstore.core.object_lock import LockRefused
from objstore.core.signatures import DIGEST_BYTES, Signature, allowed_digests
from objstore.http.status import HTTPStatus, is_success, reason, status_line
from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.form_data import FormError, is_form
from objstore.http.wsgi.request_notes import NotedItem, notes_of
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import IteratorInput, call_with_errors, child_environ
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.middleware.signed.form_parser import FileTooLarge, Form, FormFile, signed_message
from objstore.proxy.middleware.signed.scope import signature_denial, signed_scope, unknown_holder
from objstore.proxy.middleware.signed.tempurl import word_list
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import Settings, reads, setting

SOURCE = "FP"
_VERSIONS = frozenset({"v1", "v1.0"})
_DIGITS_AT_MOST = 18
_TEXT = "text/plain"


@dataclass(frozen=True)
class FormpostSettings(Settings):
    allowed_digests: tuple[str, ...] = setting(
        "sha1 sha256 sha512",
        word_list(DIGEST_BYTES),
        "Hash algorithms that a signature may use. sha1 is only needed for old forms.",
    )


@dataclass(frozen=True, slots=True)
class FormTerms:
    """The terms of a form whose signature was verified. Sizes are in bytes, and `expires` is in Unix seconds."""

    redirect: str
    max_file_size: int
    max_file_count: int
    expires: int
    delete_headers: tuple[tuple[str, str], ...]


class _Refused(Exception):
    """The form was rejected, either before the first upload or between uploads."""

    def __init__(self, status: int, why: str, redirect: str = "") -> None:
        super().__init__(why)
        self.status = status
        self.redirect = redirect


class Formpost:
    def __init__(self, app: WSGIApp, settings: FormpostSettings, now: Callable[[], float] = time.time) -> None:
        """now: Returns the wall-clock time in seconds."""
        self._app = app
        self._digests = frozenset(settings.allowed_digests)
        self._now = now

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if environ["REQUEST_METHOD"] != "POST" or not is_form(environ.get("CONTENT_TYPE", "")):
            return self._app(environ, start_response)
        path = client_path_of(environ)
        if (
            path is None
            or path.account is None
            or path.version not in _VERSIONS
            or "boundary" not in environ["CONTENT_TYPE"]
        ):
            return self._app(environ, start_response)
        try:
            response = self._upload(environ, path)
        except _Refused as refused:
            response = _form_response(refused.redirect, refused.status, str(refused))
        except FormError as error:
            response = _form_response("", HTTPStatus.BAD_REQUEST, str(error))
        except UserDirectoryUnavailable:
            response = unknown_holder()
        return response(environ, start_response)

    def _upload(self, environ: Environ, path: ClientPath) -> Response:
        form = Form(environ["wsgi.input"], environ["CONTENT_TYPE"])
        file = form.next_file()
        terms = self._terms(environ, path, form.fields)
        count, status = 0, HTTPStatus.CREATED
        while file is not None:
            if file.name:
                count += 1
                if count > terms.max_file_count:
                    raise _Refused(HTTPStatus.BAD_REQUEST, "max file count exceeded", terms.redirect)
                status = self._store(environ, form, file, terms)
            file = form.next_file()
        if not count:
            raise _Refused(HTTPStatus.BAD_REQUEST, "no files to process", terms.redirect)
        return _form_response(terms.redirect, status, "")

    def _terms(self, environ: Environ, path: ClientPath, fields: dict[str, str]) -> FormTerms:
        """Verifies the signature, marks the uploads as authorized and returns the terms. Raises _Refused."""
        expires, count = _number(fields, "expires", missing=0), _number(fields, "max_file_count")
        size = _number(fields, "max_file_size", missing=0)
        if expires < self._now():
            raise _Refused(HTTPStatus.UNAUTHORIZED, "Form Expired")
        signature = Signature.parse(fields.get("signature", ""))
        scope = None
        if signature is not None and signature.algorithm in self._digests and path.container is not None:
            scope = signed_scope(environ, path, signature, [signed_message(environ["PATH_INFO"], fields)])
        if scope is None:
            raise _Refused(HTTPStatus.UNAUTHORIZED, "Invalid Signature")
        scope.govern(environ, ".wsgi.formpost")
        return FormTerms(fields.get("redirect", ""), size, count, expires, tuple(_delete_headers(fields)))

    def _store(self, environ: Environ, form: Form, file: FormFile, terms: FormTerms) -> int:
        """Uploads one file and returns the status of its PUT. Raises _Refused if the upload fails."""
        content = _Content(form, terms.max_file_size)
        name = wsgi_of(file.name)
        put = child_environ(
            environ, "PUT", _joined(environ["PATH_INFO"], name), source=SOURCE, headers=dict(terms.delete_headers)
        )
        if file.content_type:
            put["CONTENT_TYPE"] = wsgi_of(file.content_type)
        if file.content_encoding:
            put["HTTP_CONTENT_ENCODING"] = wsgi_of(file.content_encoding)
        put["HTTP_TRANSFER_ENCODING"] = "chunked"
        put["wsgi.input"] = IteratorInput(content)
        response = call_with_errors(self._app, put)
        response.discard()
        notes_of(environ).add_item(NotedItem("PutObject", put["PATH_INFO"], response.status))
        if content.is_too_large:
            raise _Refused(HTTPStatus.BAD_REQUEST, "max_file_size exceeded", terms.redirect)
        if content.failure is not None:
            raise content.failure
        if not is_success(response.status):
            why = str(response.error) if isinstance(response.error, LockRefused) else reason(response.status)
            raise _Refused(response.status, why, terms.redirect)
        return response.status


class _Content:
    """The content of an uploaded file, in pieces.

    An error that ends the content early is raised as a client disconnect, so that the filters below store nothing.
    """

    def __init__(self, form: Form, most: int) -> None:
        self._form = form
        self._most = most
        self.is_too_large = False
        self.failure: FormError | None = None

    def __iter__(self) -> Iterator[bytes]:
        try:
            yield from self._form.pieces(self._most)
        except FileTooLarge as error:
            self.is_too_large = True
            raise ClientDisconnected("the file is longer than its form allows") from error
        except FormError as error:
            self.failure = error
            raise ClientDisconnected("the form is truncated or malformed") from error


def _number(fields: dict[str, str], name: str, *, missing: int | None = None) -> int:
    """Parses a numeric field. An absent field has the value `missing`, or is an error if `missing` is None."""
    if missing is not None and name not in fields:
        return missing
    text = fields.get(name, "").strip()
    if not (text.isascii() and text.isdigit() and len(text) <= _DIGITS_AT_MOST):
        raise _Refused(HTTPStatus.BAD_REQUEST, f"{name} is missing or not a whole number")
    return int(text)


def _delete_headers(fields: dict[str, str]) -> Iterable[tuple[str, str]]:
    """Yields the expiry headers. Their fields are not signed; they can only shorten the life of an upload."""
    for field, header in (("x_delete_at", "x-delete-at"), ("x_delete_after", "x-delete-after")):
        if fields.get(field):
            _number(fields, field)
            yield header, fields[field].strip()


def _joined(path: str, name: str) -> str:
    """Appends a file name to the URL path, with a slash between them if the path names only a container."""
    is_container = path.rstrip("/").count("/") == 3
    return f"{path.rstrip('/')}/{name}" if is_container else f"{path}{name}"


def _form_response(redirect: str, status: int, message: str) -> Response:
    if not redirect:
        if status == HTTPStatus.UNAUTHORIZED:
            return signature_denial(f"FormPost: {message}")
        text = f"{status_line(status)}\nFormPost: {message}" if message else status_line(status)
        return Response(status, {"content-type": _TEXT}, text.encode("utf-8", "replace"))
    url = redirect + ("&" if "?" in redirect else "?") + urlencode({"status": status, "message": message})
    location = quote(url.encode("utf-8", "surrogateescape"), safe=";/?:@&=+$,#%[]!*'()~")
    return page(HTTPStatus.SEE_OTHER, location, {"location": location})


@reads(FormpostSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Formpost]:
    settings = settings_for(FormpostSettings, global_conf, local_conf)
    capabilities.register("formpost", **allowed_digests(settings.allowed_digests))
    return lambda app: Formpost(app, settings)

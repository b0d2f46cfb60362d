"""The files in pages/, which are read once, and the security headers that protect them from other origins.

The front page refers to the other files under a directory that is named after a digest of all of them:

    /                    revalidated on every load
    /<digest>/main.js    cached forever; each release has its own digest, so scripts of two releases never mix

The scripts derive the console's address from their own, so the pages also work below a gateway's path.
"""

import gzip
import hashlib
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from importlib import resources
from importlib.resources.abc import Traversable

from objstore.core.http.conditional import Conditions, PreconditionResult
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import management
from objstore.http.wsgi.management import response_of

_FRONT, _FRONT_FILE = "/", "index.html"
_NAMED = re.compile(r'\b(href|src)="([a-z_]+\.[a-z]+)"')
_REVALIDATE, _IMMUTABLE = "no-cache", "public, max-age=31536000, immutable"
_TYPES = {
    "html": "text/html; charset=utf-8",
    "css": "text/css; charset=utf-8",
    "js": "text/javascript; charset=utf-8",
    "mjs": "text/javascript; charset=utf-8",
    "txt": "text/plain; charset=utf-8",
    "svg": "image/svg+xml",
}
_POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data: {storage}; "
    "connect-src 'self' {storage}; media-src blob: {storage}; frame-src blob: {storage}; form-action 'none'; "
    "base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
)
"""The last two directives make the browser refuse to turn text into markup, whatever a script does."""


class PageFiles:
    def __init__(self, files: Mapping[str, bytes], base_path: str = "") -> None:
        """Prepares the responses for `files`, which is keyed by name. index.html is the front page.

        base_path: The console's path at a gateway. If it is "", the front page's references are relative.
        """
        self.base_path = base_path
        digest = hashlib.sha256(b"".join(name.encode() + files[name] for name in sorted(files))).hexdigest()[:16]
        front = _NAMED.sub(rf'\1="{base_path or "."}/{digest}/\2"', files[_FRONT_FILE].decode()).encode()
        self._files = {_FRONT: _PageFile.of(_FRONT_FILE, front, _REVALIDATE)}
        for name, data in files.items():
            if name != _FRONT_FILE:
                self._files[f"/{digest}/{name}"] = _PageFile.of(name, data, _IMMUTABLE)

    @classmethod
    def of_package(cls, base_path: str) -> PageFiles:
        return cls(dict(_files_in(resources.files(__package__).joinpath("pages"))), base_path)

    def __contains__(self, path: str) -> bool:
        return path in self._files

    def __iter__(self) -> Iterator[str]:
        return iter(self._files)

    def respond(self, request: management.Request, storage: str) -> management.Response:
        """Responds to a GET or HEAD of an existing path. `storage` is the address of the Swift API that the pages
        use."""
        file = self._files[request.path_info]
        headers = {
            "Content-Type": file.content_type,
            "Cache-Control": file.cache_control,
            # The ETag is weak, because it is the same with and without compression.
            "Etag": f'W/"{file.etag}"',
            "Vary": "accept-encoding",
            "Content-Security-Policy": _POLICY.format(storage=storage),
            "Cross-Origin-Opener-Policy": "same-origin",
            "Cross-Origin-Resource-Policy": "same-origin",
        }
        conditions = Conditions.of(request.headers.get)
        if conditions is not None and conditions.verdict(file.etag, None) is PreconditionResult.NOT_MODIFIED:
            return response_of(HTTPStatus.NOT_MODIFIED, headers)
        # acceptable_offers() would also choose gzip if the header is absent or invalid.
        if any(coding.lower() == "gzip" and quality for coding, quality in request.accept_encoding.parsed or ()):
            return response_of(HTTPStatus.OK, {**headers, "Content-Encoding": "gzip"}, file.packed)
        return response_of(HTTPStatus.OK, headers, file.data)


def _files_in(folder: Traversable, prefix: str = "") -> Iterator[tuple[str, bytes]]:
    """Yields the relative path and the content of every file below a folder."""
    for each in folder.iterdir():
        if each.is_dir():
            yield from _files_in(each, f"{prefix}{each.name}/")
        else:
            yield prefix + each.name, each.read_bytes()


@dataclass(frozen=True, slots=True)
class _PageFile:
    content_type: str
    cache_control: str
    etag: str
    data: bytes
    packed: bytes

    @classmethod
    def of(cls, name: str, data: bytes, cache_control: str) -> _PageFile:
        content_type = _TYPES[name.rpartition(".")[2]]
        return cls(content_type, cache_control, hashlib.sha256(data).hexdigest()[:32], data, gzip.compress(data))

"""The authors of symlinks and dynamic manifests, whose present rights decide what these references reach.

A reference is followed with its reader's permissions, and within the limits that its writer had when it was stored
(reference_writer.py). Unless an ETag fixes its target, it can lead to data that is written later, so each author on the
way must also be allowed to read the target now. The segments that a dynamic manifest had when it was stored need no
such check, so the removal of a user leaves that user's large objects readable. See doc/formats/grants.md.
"""

import time
from dataclasses import replace

from objstore.core.names import wsgi_of
from objstore.core.reference_limits import LIMITS, Scope
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, InfoService
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.subrequest import child_environ
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.authz.check import denial
from objstore.proxy.authz.iam.service import IDENTITIES
from objstore.proxy.authz.impersonation import without_caller
from objstore.proxy.authz.namesakes import generation_groups, generation_in
from objstore.proxy.bucket_replication.authors import RuleAuthor, stored_author

WITHDRAWN = "The user who stored a symlink or a manifest on the way may no longer read what it leads to."
UNKNOWN = "The permissions of the user who stored a symlink or a manifest on the way could not be checked."
OF_LINKS = "x-backend-reference-authors"
"""A response header with the authors of the symlinks that led to the object."""
_OF_MANIFESTS = "objstore.reference_authors"
"""The environ key of the authors of the dynamic manifests that led to a subrequest, or of None below a static one."""
_STATIC_SOURCE = "SLO"
_SEPARATOR = "|"


def author_record(environ: Environ, target: Scope, copied: str) -> str:
    """Returns the stored authors of a reference that a request writes. Raises UserDirectoryUnavailable.

    copied: The authors of the reference that the request copies, or "". The copy keeps the first of them.
    """
    if keys.AUTHORIZE not in environ or IDENTITIES not in environ or environ.get(keys.SYNCED):
        return ""
    infos: InfoService = environ[keys.INFO]
    info = infos.container(environ, target.account, target.container)
    author = RuleAuthor.of_request(environ, target.account, target.container, info)
    if author.is_named:  # The user's groups are looked up at each use, and can be too many for a header.
        generation = generation_in(author.groups.split(","), author.name)
        groups = ",".join([author.name, *generation_groups(author.name, generation)])
        author = replace(author, groups=groups, external=None, granted_by=None)
    record = f"{time.time():.5f} {author.dump()}".replace(_SEPARATOR, "\\u007c")
    return joined_authors(copied.partition(_SEPARATOR)[0], record)


def joined_authors(*stored: str | None) -> str:
    return _SEPARATOR.join(filter(None, stored))


class ReferenceAuthors:
    """The authors of the references that have led one request to an object."""

    def __init__(self, environ: Environ, stored: str) -> None:
        """stored: The authors of the references that the calling filter has followed."""
        # The segments of a static manifest have the ETags that it lists, whatever leads to them.
        is_fixed = environ.get(keys.SOURCE) == _STATIC_SOURCE and LIMITS in environ
        inherited: str | None = None if is_fixed else environ.get(_OF_MANIFESTS, "")
        self._environ = environ
        self._stored = None if inherited is None else joined_authors(inherited, stored)
        self._callers: dict[str, Environ | None] = {}

    def __bool__(self) -> bool:
        """Returns whether there is an author to check. A pipeline without auth filters allows every read."""
        return bool(self._stored) and keys.AUTHORIZE in self._environ and IDENTITIES in self._environ

    def passed_on(self) -> Environ:
        """Returns the entries with which subrequests inherit these authors."""
        return {_OF_MANIFESTS: self._stored}

    def refusal(self, target: Scope, written_s: float | None = None) -> tuple[int, str] | None:
        """Returns a status and its explanation unless every author may read an object.

        written_s: When the object was written, if an author who stored a reference after that needs no permission.
        """
        for record in self._stored.split(_SEPARATOR) if self and self._stored else ():
            stored_s, _, author = record.partition(" ")
            if written_s is None or written_s > float(stored_s):
                status = self._status(author, target)
                if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                    return HTTPStatus.SERVICE_UNAVAILABLE, UNKNOWN
                if status != HTTPStatus.OK:
                    return HTTPStatus.FORBIDDEN, WITHDRAWN
        return None

    def _status(self, author: str, target: Scope) -> int:
        try:
            caller = self._caller(author)
        except UserDirectoryUnavailable:
            return HTTPStatus.SERVICE_UNAVAILABLE
        if caller is None:
            return HTTPStatus.FORBIDDEN
        infos: InfoService = caller[keys.INFO]
        info = infos.container(caller, target.account, target.container)
        if info.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            return info.status  # The container may have a policy that denies the read.
        probe = {**caller, "PATH_INFO": wsgi_of(f"/v1/{'/'.join(target[:3])}")}
        denied = denial(Request(probe), info.read_acl, info)
        return HTTPStatus.OK if denied is None else denied.status

    def _caller(self, author: str) -> Environ | None:
        """Returns a GET of an author, or None if the author no longer exists. Raises UserDirectoryUnavailable."""
        if author not in self._callers:
            services = without_caller(child_environ(self._environ, "GET", "/", source="export"))
            identities = services[IDENTITIES]
            # The reader's own AUTHORIZE may be that of a temporary URL, which would admit any author.
            auth = {IDENTITIES: identities} | ({keys.AUTHORIZE: each} if (each := identities.authorizer()) else {})
            self._callers[author] = stored_author(author).request(services, auth)
        return self._callers[author]

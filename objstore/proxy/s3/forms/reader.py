"""Reads the form of a POST upload: first its fields, and then its file as a stream.

The file is the part named `file`. The fields must precede it, and later ones are ignored. Everything except the file's
content counts towards FIELDS_BYTES_MAX, because it is read before the client is authenticated.
"""

from collections.abc import Iterator

from objstore.http.body import RequestBody
from objstore.http.wsgi.form_data import FormError, FormParts
from objstore.proxy.s3.forms.policy import SizeRange
from objstore.proxy.s3.protocol.errors import S3Error

FIELDS_BYTES_MAX = 20 << 10
"""The same limit as in S3."""
_PARTS_MAX = 1000
_FILE = "file"
_FILENAME = "${filename}"
_IGNORED_PREFIX, _METADATA_PREFIX = "x-ignore-", "x-amz-meta-"


class UploadForm:
    """A form that is being received. Its methods raise S3Error.

    fields: The values that have been read so far, by lower-case name.
    """

    def __init__(self) -> None:
        self.fields: dict[str, str] = {}
        self._parts: FormParts | None = None
        self._left_bytes = FIELDS_BYTES_MAX

    def read_fields(self, body: RequestBody, content_type: str) -> None:
        """Reads up to the content of the file, and replaces ${filename} in the fields."""
        try:
            self._parts = FormParts(body, content_type, _PARTS_MAX)
            filename = self._read_until_file(self._parts, keeps_fields=True)
        except FormError as error:
            raise _malformed(error) from None
        if filename is None:
            raise _not_one_file()
        # Some browsers send the whole path.
        filename = filename.replace("\\", "/").rpartition("/")[2]
        self._count(sum(value.count(_FILENAME) for value in self.fields.values()) * len(filename.encode()))
        self.fields = {name: value.replace(_FILENAME, filename) for name, value in self.fields.items()}

    def file(self, sizes: SizeRange) -> Iterator[bytes]:
        """Yields the file's content. It ends without an error only if the size and the rest of the form are valid."""
        assert self._parts is not None, "the fields are read first"
        size = 0
        try:
            for piece in self._parts.content():
                size += len(piece)
                if size > sizes.most:
                    message = f"The file is larger than the {sizes.most} bytes that the form's policy allows."
                    raise S3Error(
                        "EntityTooLarge", message, {"ProposedSize": str(size), "MaxSizeAllowed": str(sizes.most)}
                    )
                yield piece
            if self._read_until_file(self._parts, keeps_fields=False) is not None:
                raise _not_one_file()
        except FormError as error:
            raise _malformed(error) from None
        if size < sizes.least:
            message = f"The file has {size} bytes, but the form's policy requires at least {sizes.least}."
            raise S3Error("EntityTooSmall", message, {"ProposedSize": str(size), "MinSizeAllowed": str(sizes.least)})

    def _read_until_file(self, parts: FormParts, *, keeps_fields: bool) -> str | None:
        """Returns the name of the next file, which may be empty, or None at the end of the form."""
        while (part := parts.next_part()) is not None:
            self._count(sum(len(header) + len(value) for header, value in part.headerlist))
            name = part.name.lower()
            if name == _FILE:
                return part.filename or ""
            value = parts.value(self._left_bytes)
            if value is None:
                raise _too_long(name) if name else _malformed(FormError(f"a part has no name; name the file {_FILE!r}"))
            self._count(len(value))
            if keeps_fields and not name.startswith(_IGNORED_PREFIX):
                self._add(name, value)
        return None

    def _add(self, name: str, data: bytes) -> None:
        try:
            value = data.decode()
        except UnicodeDecodeError:
            raise invalid_field(name, "is not valid UTF-8") from None
        if name in self.fields and name.startswith(_METADATA_PREFIX):
            self.fields[name] += f",{value}"
        elif self.fields.setdefault(name, value) != value:
            raise invalid_field(name, "is given twice with different values")

    def _count(self, size_bytes: int) -> None:
        self._left_bytes -= size_bytes
        if self._left_bytes < 0:
            raise _too_long()


def invalid_field(name: str, problem: str) -> S3Error:
    return S3Error("InvalidArgument", f"The form field {name[:80]!r} {problem}.", {"ArgumentName": name[:80]})


def _too_long(name: str = "") -> S3Error:
    advice = f" If {name[:80]!r} is the file to upload, name that field {_FILE!r}." if name else ""
    return S3Error(
        "MaxPostPreDataLengthExceededError",
        f"The form's fields exceed {FIELDS_BYTES_MAX} bytes.{advice}",
        {"MaxPostPreDataLengthBytes": str(FIELDS_BYTES_MAX)},
    )


def _not_one_file() -> S3Error:
    return invalid_field(_FILE, "must occur exactly once, after the other fields")


def _malformed(error: FormError) -> S3Error:
    return S3Error("MalformedPOSTRequest", f"The body is not valid multipart/form-data: {str(error)[:200]}.")

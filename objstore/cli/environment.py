"""Settings that commands take from environment variables."""

from __future__ import annotations

from collections.abc import Mapping

from objstore.cli.terminal import CommandError
from objstore.core.text_files import TextEncodingError, decoded

_SECRET_FILE_BYTES_MAX = 64 * 1024


def secret(environ: Mapping[str, str], name: str) -> str | None:
    """Returns the variable `name`, or the content of the file that `name`_FILE names, or None if neither is set.

    An empty variable counts as unset, as compose files produce it. White space around a file's content is removed.
    Raises CommandError if both are set, or if the file is unreadable or empty.
    """
    value, path = environ.get(name), environ.get(f"{name}_FILE")
    if not path:
        return value or None
    if value:
        raise CommandError(f"{name} and {name}_FILE are both set; unset one of them")
    where = f"{name}_FILE names {path}"
    try:
        with open(path, "rb") as file:
            data = file.read(_SECRET_FILE_BYTES_MAX + 1)
    except OSError as error:
        raise CommandError(f"{where}, which cannot be read ({error.strerror})") from None
    if len(data) > _SECRET_FILE_BYTES_MAX:
        raise CommandError(f"{where}, which is larger than 64 KiB; the file must contain only the secret")
    try:
        text = decoded(data).strip()
    except TextEncodingError as error:
        raise CommandError(f"{where}: {error}") from None
    if not text:
        raise CommandError(f"{where}, which is empty")
    return text

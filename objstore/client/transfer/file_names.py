"""Conversion between object names and file paths. Pure.

An object name can be any text, but a path component cannot be empty, `.`, `..` or too long. Such names are rejected and
never adjusted, because two objects must not map to one file, and no file may end up outside the destination.
"""

PART_BYTES_MAX = 255


class InvalidFileName(ValueError):
    """An object name is not valid as a file name, or the reverse. The message gives the reason."""


def parts_of(name: str) -> tuple[str, ...]:
    """Returns the path components of an object's file, relative to the destination. Raises InvalidFileName."""
    parts = tuple(name.split("/"))
    for part in parts:
        if part in ("", ".", ".."):
            raise InvalidFileName(f"the name contains {part!r}, which is not a valid file or directory name")
        if "\0" in part:
            raise InvalidFileName("the name contains a NUL, which is not allowed in a file name")
        try:
            size = len(part.encode("utf-8"))
        except UnicodeEncodeError:
            raise InvalidFileName("the name is not UTF-8") from None
        if size > PART_BYTES_MAX:
            raise InvalidFileName(
                f"a part of the name is {size} bytes long; the limit for a file name is {PART_BYTES_MAX}"
            )
    return parts


def name_of(relative: str) -> str:
    """Returns the object name for a file's path relative to the source. Raises InvalidFileName."""
    try:
        relative.encode("utf-8")
    except UnicodeEncodeError:
        raise InvalidFileName("the file's name is not UTF-8; rename it") from None
    return relative

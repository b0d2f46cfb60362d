"""Locations on the command line: s3://bucket/key, or a local path. Pure.

The first slash ends the name of the bucket. The rest is the literal key, including any slashes, dots and spaces.
`s3://` alone is the account. See decision 15 in doc/decisions/.
"""

from dataclasses import dataclass

from objstore.core.segment_names import segments_container

S3_SCHEME = "s3://"
SCHEME = "objstore:"
"""The other prefix that the manual shows. JSON output has it."""
_NAME_CHARACTERS = 256


@dataclass(frozen=True, slots=True)
class RemoteLocation:
    """An account, container or object. An empty `container` means the account, and an empty `name` the container."""

    container: str = ""
    name: str = ""

    def __str__(self) -> str:
        return S3_SCHEME + self.path[1:]

    @property
    def path(self) -> str:
        """The path /container[/name], or '' for the account."""
        if not self.container:
            return ""
        return f"/{self.container}/{self.name}" if self.name else f"/{self.container}"

    @property
    def is_directory(self) -> bool:
        """Whether this location is a directory, so that items copied to it keep their own names below it."""
        return not self.name or self.name.endswith("/")

    @property
    def below(self) -> str:
        """The prefix of the names of all objects below this location."""
        return self.name if self.is_directory else f"{self.name}/"  # A container's prefix is ''.

    def covers(self, name: str) -> bool:
        """Returns whether an object of the container is this location, or is below it."""
        return name == self.name or name.startswith(self.below)

    def child(self, relative: str) -> RemoteLocation:
        return RemoteLocation(self.container, self.below + relative)

    @property
    def segments_container(self) -> str:
        """The container for the segments of this container's large objects. python-swiftclient uses the same name."""
        return segments_container(self.container)


def is_remote(text: str) -> bool:
    return text.startswith((S3_SCHEME, SCHEME))


def for_programs(text: str) -> str:
    """Returns a location or a local path as JSON output has it."""
    return SCHEME + text.removeprefix(S3_SCHEME) if text.startswith(S3_SCHEME) else text


def parse(text: str) -> RemoteLocation:
    """Parses a location, with or without a scheme. Raises ValueError."""
    path = text.removeprefix(S3_SCHEME if text.startswith(S3_SCHEME) else SCHEME)
    container, slash, name = path.partition("/")
    if slash and not container:
        raise ValueError(f"{text}: expected {S3_SCHEME}BUCKET/KEY, without a slash before the bucket")
    if len(container) > _NAME_CHARACTERS:
        raise ValueError(f"{text}: the bucket's name is longer than {_NAME_CHARACTERS} characters")
    if any(0xD800 <= ord(character) <= 0xDFFF for character in path) or "\0" in path:
        raise ValueError(f"{text!r}: names must be valid UTF-8 and must not contain NUL")
    return RemoteLocation(container, name)

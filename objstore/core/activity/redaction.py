"""Removes what could be a secret from the parts of a request that a record shows.

Only the values of known parameters are kept, so a parameter that a later feature adds is hidden until it is listed.
"""

import re

REDACTED = "REDACTED"
_SHOWN_PARAMETERS = frozenset(
    """
    accessKey at bucket changes continuation-token delimiter encoding-type end_marker events extract-archive fetch-owner
    format if-latest snapshot
    group key-marker limit list-type marker max-buckets max-keys max-parts max-uploads multipart-manifest name
    part-number part-number-marker partNumber path policyName prefix reverse start-after status suffix symlink
    threshold temp_url_expires temp_url_prefix upload-id-marker uploadId user userOrGroup version-id
    version-id-marker versionId x-id Action Expires X-Amz-Algorithm X-Amz-Date X-Amz-Expires X-Amz-SignedHeaders
    """.split()
)
_PARAMETER = re.compile(r"(?<![^&])([^=&]*)=([^&]+)")
_CHARACTERS_SHOWN = 4


def redacted_target(target: str) -> str:
    """Returns a request target or a URL in which only harmless parameters have their values."""
    path, mark, query = target.partition("?")
    return f"{path}?{_PARAMETER.sub(_redacted_parameter, query)}" if mark else path


def _redacted_parameter(match: re.Match[str]) -> str:
    return match[0] if match[1] in _SHOWN_PARAMETERS or match[2] in ("true", "false") else f"{match[1]}={REDACTED}"


def abbreviated(name: str) -> str:
    """Returns the start of an unknown access key or user, which is a secret if the client has swapped the two."""
    return f"{name[: min(_CHARACTERS_SHOWN, len(name) // 2)]}..." if name else ""

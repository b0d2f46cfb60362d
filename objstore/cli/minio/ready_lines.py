"""The lines on standard error that tell test containers and scripts that `objstore server` is ready.

They wait for "API:", "WebUI:" or "MinIO Object Storage Server", which MinIO prints once it serves.
"""

import logging
from contextlib import suppress
from typing import TextIO

from objstore import __version__
from objstore.cli.cluster.banner import banner_fields
from objstore.cluster.directory import ClusterDirectory
from objstore.runtime.telemetry import logs


def announce(
    directory: ClusterDirectory, stream: TextIO, *, api_url: str, console_url: str, has_console: bool, is_json: bool
) -> None:
    """Prints the lines. api_url, console_url: The public addresses, or "" to print those on this machine."""
    local = banner_fields(directory, shows_key=False, has_console=has_console)
    lines = [f"objstore {__version__}, in the place of a MinIO Object Storage Server"]
    lines += [f"API: {api_url or local['endpoint']}"] if "endpoint" in local else []
    lines += [f"WebUI: {console_url or local['console']}"] if "console" in local else []
    if is_json:
        formatter = logs.JsonFormatter("supervisor")
        lines = [formatter.format(logs.LineRecord("objstore.up", logging.INFO, line)) for line in lines]
    with suppress(OSError):  # The server outlives a reader that has closed the pipe.
        print("\n".join(lines), file=stream, flush=True)

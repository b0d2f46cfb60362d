"""The content of a bug report. A section that cannot be collected states why, and the others are still written."""

import json
import os
import platform
import re
import time
import traceback
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from importlib import metadata
from pathlib import Path

from objstore import __version__
from objstore.admin.bug_report.known_secrets import known_secrets
from objstore.admin.bug_report.redaction import Redactor, without_client_text
from objstore.admin.bug_report.settings import ini_files, read_text, shown_settings
from objstore.admin.cluster_logs import cluster_log_page
from objstore.admin.reports.cluster_report import cluster_report
from objstore.admin.reports.ring_report import ring_status
from objstore.admin.rings import RingAdmin
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.log_search.lines import time_text
from objstore.cluster.log_search.pages import LogQuery
from objstore.core.errors import DomainError
from objstore.core.sizes import describe_size
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.process import control

_LOGS = {
    "The last 100 administrative changes": LogQuery(process="changes", last=100),
    "The last 500 warnings and errors of all nodes": LogQuery(level="warning", last=500),
    "The last 500 log lines of all nodes": LogQuery(last=500),
}
_INTRODUCTION = """\
objstore bug report

Keys, passwords, tokens and the paths of URLs are replaced by REDACTED. The file does have addresses, and the names of
hosts, users, buckets and objects. Read it before you publish it.
"""


def bug_report(
    etc: Path, directory: ClusterDirectory | None, doctor_lines: Sequence[str], environ: Mapping[str, str]
) -> str:
    """Returns the text of the report. `directory` is None for a node that has only `etc`, such as /etc/swift."""
    sections: dict[str, Callable[[], Iterable[str]]] = {"Versions": _versions, "Doctor": lambda: doctor_lines}
    if directory is not None:
        sections |= {
            "Status": lambda: _json_lines(cluster_report(directory)),
            "Processes": lambda: map(json.dumps, control.send_command(directory.run, {"do": "status"})["processes"]),
            "Rings": lambda: _json_lines(ring_status(RingAdmin(directory))),
        }
    sections |= {str(path): partial(_settings, path) for path in ini_files(etc)}
    if directory is not None:
        sections |= {title: partial(_log_lines, directory, query) for title, query in _LOGS.items()}
    lines = (line for title, collect in sections.items() for line in ("", f"== {title}", *_collected(collect)))
    return _INTRODUCTION + "\n".join(map(Redactor(known_secrets(etc, environ)).text, lines)) + "\n"


def _collected(collect: Callable[[], Iterable[str]]) -> list[str]:
    try:
        return list(collect())
    except control.NotRunning:
        return ["The cluster is not running."]
    except (DomainError, ConfigError, OSError) as error:
        return f"This section is unavailable: {error}".splitlines()
    except Exception:  # The bug that the user wants to report may be this one.
        return traceback.format_exc().splitlines()


def _versions() -> Iterator[str]:
    memory_bytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    yield f"objstore {__version__}, at {time_text(time.time())}"
    yield f"{platform.python_implementation()} {platform.python_version()} on {platform.platform()}"
    with suppress(OSError):
        yield platform.freedesktop_os_release()["PRETTY_NAME"]
    yield f"{os.cpu_count()} CPUs, {describe_size(memory_bytes)} of memory, load {os.getloadavg()[1]:.2f}"
    with suppress(metadata.PackageNotFoundError):
        for name in sorted({re.split(r"[^\w.-]", each)[0] for each in metadata.requires("objstore") or ()}):
            with suppress(metadata.PackageNotFoundError):
                yield f"{name} {metadata.version(name)}"


def _json_lines(report: Mapping[str, object]) -> Iterator[str]:
    """Yields a line for each entry, and for each item of a list."""
    for name, value in report.items():
        for item in value if isinstance(value, list) and value else [value]:
            yield f"{name}: {json.dumps(item)}"


def _settings(path: Path) -> Iterator[str]:
    return shown_settings(read_text(path))


def _log_lines(directory: ClusterDirectory, query: LogQuery) -> Iterator[str]:
    page = cluster_log_page(directory, query)
    yield from (f"The logs of {name} are not included: {text}" for name, text in page.problems.items())
    yield from (f"The logs of {name} are included only from {since}." for name, since in page.unsearched.items())
    yield from (str(without_client_text(line)) for line in page.lines)

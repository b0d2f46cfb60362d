"""The origins of the browser console, and the CORS settings with which the proxy accepts them.

Unless the console forwards them (console/forwarding.py), its pages send requests to the proxy across origins. When one
supervisor runs both servers, it adds these settings to the proxy's configuration in memory. No file is changed.
"""

import dataclasses
import re
import socket
from collections.abc import Sequence

from objstore.runtime.config.inifile import IniEntry, IniFile
from objstore.runtime.config.report import pipeline, section_of
from objstore.runtime.config.settings import names
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.net.listen import Address, format_address
from objstore.runtime.net.server_certificate import certificate_names

READ_BY_PAGES = (
    "x-container-object-count",
    "x-container-bytes-used",
    "x-versions-enabled",
    "x-versions-trash-days",
    "x-objstore-at",
    "x-objstore-next-marker",
    "x-objstore-made-private",
    "x-versions-location",
    "x-history-location",
    "x-static-large-object",
    "x-storage-policy",
    "x-container-read",
    "x-container-write",
    "x-delete-at",
    "content-disposition",
    "content-encoding",
    "x-robots-tag",
    "x-amz-transition-default-minimum-object-size",
)
"""Response headers that the pages need to read. They give a container's size including its versions, its ACLs, the
policy for the segments of large objects, whether segments may be deleted, and the headers that a POST to an object or
a PUT of lifecycle rules must preserve."""
_EVERYWHERE = ("", "0.0.0.0", "::")
_PLAIN_HOST = re.compile(r"[a-z0-9_.:-]+")
_LOOPBACK = ("127.0.0.1", "::1")


def origins_of(address: Address, *, has_tls: bool, cert_file: str = "") -> list[str]:
    """Returns the origins of a console that listens on `address`, in the form that browsers send.

    A wildcard address yields one origin for each local address and one for the host name. Each name in the
    console's certificate yields another, unless it is a wildcard.
    """
    ip, port = address
    hosts = [*sorted(local_addresses()), socket.gethostname().lower()] if ip in _EVERYWHERE else [ip]
    if not set(hosts).isdisjoint(_LOOPBACK):
        hosts.append("localhost")
    if cert_file:
        hosts += [name for name in certificate_names(cert_file) if _PLAIN_HOST.fullmatch(name)]
    scheme, default_port = ("https", ":443") if has_tls else ("http", ":80")
    return [f"{scheme}://{format_address((host, port))}".removesuffix(default_port) for host in dict.fromkeys(hosts)]


def with_origins_allowed(ini: IniFile, origins: Sequence[str]) -> IniFile:
    """Returns a copy of a proxy's configuration that also allows these origins."""
    section = section_of(ini, pipeline(ini)[-1], is_app=True)
    if section is None:
        return ini
    with_origins = _with_names(ini, section, "cors_allow_origin", origins)
    return _with_names(with_origins, section, "cors_expose_headers", READ_BY_PAGES)


def _with_names(ini: IniFile, section: str, key: str, added: Sequence[str]) -> IniFile:
    """Returns a copy of the configuration with names appended to a list setting."""
    own = ini.entries(section).get(key)
    # The value in [DEFAULT] takes precedence, unless the section uses `set`.
    is_default = key in ini.defaults and not (own is not None and own.is_set)
    found = ini.defaults[key] if is_default else own or IniEntry(key, "", ini.path, 0)
    known = names.parse(found.value)
    if "*" in known:
        return ini
    entry = dataclasses.replace(found, value=", ".join(dict.fromkeys([*known, *added])))
    if is_default:
        return dataclasses.replace(ini, defaults={**ini.defaults, key: entry})
    return dataclasses.replace(ini, sections={**ini.sections, section: {**ini.entries(section), key: entry}})

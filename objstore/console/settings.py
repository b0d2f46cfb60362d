"""The settings in [app:main] of console.conf."""

from __future__ import annotations

from dataclasses import dataclass

from objstore.config.settings import Settings, setting, text
from objstore.console.endpoint import url


@dataclass(frozen=True)
class ConsoleSettings(Settings):
    """Under `objstore up`, the console forwards its pages' requests to the proxy. If it runs alone or storage_endpoint
    is set, the pages call the proxy directly, which must allow the console's origin in cors_allow_origin."""

    proxy_conf: str = setting(
        "",
        text,
        "The configuration file of the proxy that the pages use. If empty, it is proxy-server.conf in swift_dir.",
    )
    cluster_directory: str = setting(
        "", text, "The directory of `objstore up` that administrators manage. If empty, administration is disabled."
    )
    storage_endpoint: str = setting(
        "",
        url,
        "The proxy's address as browsers reach it, such as https://storage.example.com. If empty, it is the page's "
        "own host with the port from proxy_conf.",
    )

"""The large object, symlink and versioning filters over real in-process storage servers, with fault injection.

    with StorageNodes(tmp_path) as nodes:
        site = filtered(nodes.proxy())
        site.faults.append(lambda environ: 503 if environ["REQUEST_METHOD"] == "PUT" else None)
        site.put("/v1/AUTH_a/c/o", body=b"x")

A fault sits between the filters and the proxy. It sees every request that gets that far, and can respond by returning a
status or a Response. `seen` records these requests as (method, path, query).
"""

from objstore.core.limits import Limits
from objstore.http.wsgi.response import page
from objstore.proxy.middleware.objects.copy import CopyFilter
from objstore.proxy.middleware.objects.dlo import Dlo, DloSettings
from objstore.proxy.middleware.objects.slo.filter import Slo
from objstore.proxy.middleware.objects.slo.settings import SloSettings
from objstore.proxy.middleware.objects.symlink import Symlink, SymlinkSettings
from objstore.proxy.middleware.objects.versioning.filter import VersionedWrites
from objstore.proxy.middleware.objects.versioning.settings import VersionedWritesSettings
from tests.support.storage_nodes import ProxyClient


class FilteredClient(ProxyClient):
    """A ProxyClient for the whole pipeline.

    page_rows: The number of rows that the filters treat as a full listing page.
    inside: Wraps the application between these filters and the proxy.
    outside: Wraps these filters.
    """

    def __init__(self, proxy, page_rows=10000, inside=lambda app: app, outside=lambda app: app, **slo_settings):
        self.faults = []
        self.seen = []
        settings, problems = SloSettings.from_pairs(slo_settings)
        assert not problems
        app = Symlink(inside(self._below(proxy.app)), SymlinkSettings())
        limits = Limits(container_listing_limit=page_rows)
        app = VersionedWrites(app, VersionedWritesSettings(), limits)
        app = CopyFilter(Slo(Dlo(app, DloSettings(), page_rows), settings), Limits())
        super().__init__(proxy.app.at_the_edge(outside(app)))

    def _below(self, proxy):
        def app(environ, start_response):
            self.seen.append((environ["REQUEST_METHOD"], environ["PATH_INFO"], environ.get("QUERY_STRING", "")))
            for fault in self.faults:
                answer = fault(environ)
                if answer is not None:
                    return (page(answer) if isinstance(answer, int) else answer)(environ, start_response)
            return proxy(environ, start_response)

        return app

    def methods(self, method):
        """Returns the paths that were requested with a method."""
        return [path for seen, path, _ in self.seen if seen == method]


def fails(method, mark, status=503):
    """Returns a fault for the requests with this method whose path contains `mark`."""
    return lambda environ: status if environ["REQUEST_METHOD"] == method and mark in environ["PATH_INFO"] else None

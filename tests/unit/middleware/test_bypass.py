"""middleware/bypass.py: a request skips only the filters that would have done nothing with it."""

from importlib import import_module

import pytest

from objstore.http.wsgi.environ import PATH
from objstore.middleware.bypass import IDLE, Bypasses
from objstore.ring.formats.ring_file import save
from tests.support.pipeline import make_environ
from tests.support.rings import make_ring

OBJECT = "/v1/a/c/o"
OF_THE_REQUEST_LINE = {"REQUEST_METHOD", "PATH_INFO", "QUERY_STRING", PATH}


class WatchedEnviron(dict):
    """Records the keys that are looked up, and refuses to be searched."""

    def __init__(self, environ):
        super().__init__(environ)
        self.looked_up = set()

    def __getitem__(self, key):
        return self.looked_up.add(key) or super().__getitem__(key)

    def __contains__(self, key):
        return self.looked_up.add(key) or super().__contains__(key)

    def get(self, key, default=None):
        return self.looked_up.add(key) or super().get(key, default)

    __iter__ = keys = items = pop = None


@pytest.mark.parametrize(("module", "method"), [(module, method) for module in IDLE for method in IDLE[module]])
def test_an_idle_filter_looks_only_at_its_listed_keys_and_passes_the_request_on(tmp_path, module, method):
    (tmp_path / "swift.conf").write_text("[swift-hash]\nswift_hash_path_suffix = test\n")
    for ring in ("account", "container", "object"):
        save(make_ring(), tmp_path / f"{ring}.ring.gz")
    factory = import_module(f"objstore.middleware.{module}").filter_factory({"swift_dir": str(tmp_path)})
    assert factory.__module__ == f"objstore.middleware.{module}"
    environ, start_response = WatchedEnviron(make_environ(method, OBJECT)), object()
    passed, starts = factory(lambda *arguments: arguments)(environ, start_response)
    assert passed is environ and starts is start_response
    assert environ.looked_up - OF_THE_REQUEST_LINE <= IDLE[module][method]
    assert set(dict.keys(environ)) <= {*make_environ(method, OBJECT), PATH}


def visited(modules, method="GET", path=OBJECT, **options):
    """Returns the filters that a request passes in a pipeline, which is listed from the outside."""
    seen, bypasses = [], Bypasses()

    def filter_of(module, inner):
        return lambda *arguments: seen.append(module) or inner(*arguments)

    def app(environ, start_response):
        return ()

    for module in reversed(modules):
        inner = bypasses.inner_app(module if module == "theirs" else f"objstore.middleware.{module}", app)
        assert inner is app or module != "theirs"
        app = filter_of(module, inner)
    app(make_environ(method, path, **options), None)
    return seen


PIPELINE = ["gatekeeper", "bulk.filter", "signed.tempurl", "objects.copy", "limits.account_quotas", "objects.symlink"]


def test_a_usual_request_skips_the_filters_that_ignore_its_method():
    assert visited(PIPELINE) == ["gatekeeper", "objects.symlink"]
    assert visited(PIPELINE, "PUT") == ["gatekeeper", "limits.account_quotas", "objects.symlink"]


@pytest.mark.parametrize(
    "request_",
    [
        {"method": "POST"},
        {"method": "PUT", "headers": {"X-Copy-From": ""}},
        {"query": "temp_url_sig=1"},
        {"path": "/v1/a/c/"},
        {"path": "/metrics"},
        {"path": "/v1/a/c/\xff"},
    ],
    ids=str,
)
def test_any_other_request_passes_every_filter(request_):
    assert visited(PIPELINE, **request_) == PIPELINE


def test_a_filter_of_a_third_party_sees_every_request():
    pipeline = ["gatekeeper", "bulk.filter", "signed.tempurl", "theirs", "signed.formpost", "objects.copy"]
    assert visited(pipeline) == ["gatekeeper", "theirs", "signed.formpost", "objects.copy"]

"""A DELETE that meets a later write counts against all slots, and not only against those that have responded."""

from objstore.proxy.server.handlers import object_write


def test_a_delete_on_half_of_the_drives_gets_no_definite_response(site, monkeypatch):
    began = site.proxy.app._services.clock.now()
    site.interrupted_put(b"later", prepared=[0])
    monkeypatch.setattr(object_write, "timestamp_of", lambda *_: began)
    with site.away(3):
        assert site.new_proxy().request("DELETE", site.path).status == 503

"""Pages in a browser that use a server which was started with MinIO's command line."""

import pytest

from tests.support.cluster import objstore, until
from tests.support.iam import MockIssuer
from tests.support.minio_start import BOTH, DEFAULT_KEYS, Container

pytestmark = pytest.mark.long
UPLOAD = """
const options = {method: "PUT", body: "from a page", headers: {"Content-Type": "text/x-note"}};
return fetch(arguments[0], options).then((response) => response.headers.get("ETag"), (error) => error.name);
"""


@pytest.mark.parametrize("store", BOTH)
def test_a_page_of_another_origin_uploads_by_a_presigned_url(person, tmp_path, store):
    (tmp_path / "data/photos").mkdir(parents=True)
    with Container(store, tmp_path) as container, container.running("server", tmp_path / "data"), MockIssuer() as site:
        root = container.client(*DEFAULT_KEYS)
        url = container.url + root.url("PUT", "/photos/note", 600)
        person.opens(site.url)
        etag = person.runs(UPLOAD, url)
        stored = root.get("/photos/note")
        assert (stored.body, stored.headers["etag"]) == (b"from a page", etag)
        assert stored.headers["content-type"] == "text/x-note"
        if store == "objstore":
            assert objstore("config", "set", tmp_path / "data", "minio_defaults=no")[0] == 0
            until(lambda: person.runs(UPLOAD, url) == "TypeError", "the browser refuses the upload")


def test_the_openid_variables_set_up_the_consoles_login(person, tmp_path):
    def logs_in(**claims):
        issuer.claims = claims
        person.opens(f"http://127.0.0.1:{container.console_port}/")
        person.presses("Log in with single sign-on")

    (tmp_path / "data/photos").mkdir(parents=True)
    with Container("objstore", tmp_path) as container, MockIssuer() as issuer:
        issuer.secret = "planted-client-secret"
        variables = {
            "MINIO_IDENTITY_OPENID_CONFIG_URL": f"{issuer.url}/.well-known/openid-configuration",
            "MINIO_IDENTITY_OPENID_CLIENT_ID": "app",
            "MINIO_IDENTITY_OPENID_CLIENT_SECRET": issuer.secret,
        }
        with container.running("server", tmp_path / "data", MINIO_IDENTITY_OPENID_ROLE_POLICY="readwrite", **variables):
            logs_in()
            until(lambda: person.names() == ["photos"], "the bucket is listed")
        with container.running("server", tmp_path / "data", MINIO_IDENTITY_OPENID_CLAIM_NAME="policy", **variables):
            logs_in(policy="readwriter", email="ann")
            person.sees("No role of this console allows ann.")
            logs_in(policy="diagnostics,readwrite")
            until(lambda: person.names() == ["photos"], "the bucket is listed")
        assert issuer.secret not in container.output

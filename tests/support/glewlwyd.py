"""Glewlwyd, a small OpenID Connect provider from Debian, on loopback with a database of its own.

It has the user `admin` with the password `password`, as its schema creates them, and the client `app`. The
package is unpacked instead of installed, because its installation sets up a database and starts a service.
"""

import http.client
import json
import socket
import sqlite3
import subprocess
from contextlib import closing, contextmanager
from urllib.parse import parse_qs, urlencode, urlsplit

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from tests.clients.tools import installed
from tests.support.cluster import until
from tests.support.packages import apt_install, run

CLIENT = "app"
_SCHEMA = "usr/share/dbconfig-common/data/glewlwyd/install/sqlite3"
_CONFIGURATION = """\
port = {port}
bind_address = "127.0.0.1"
external_url = "http://127.0.0.1:{port}"
login_url = "login.html"
static_files_path = "{pages}/"
static_files_mime_types = ({{ extension = ".html"; mime_type = "text/html"; compress = 0; }});
api_prefix = "api"
log_mode = "console"
log_level = "INFO"
cookie_secure = 0
session_expiration = 3600
session_key = "SESSION"
admin_scope = "g_admin"
profile_scope = "g_profile"
hash_algorithm = "SHA512"
user_module_path = "{root}/usr/lib/glewlwyd/user"
client_module_path = "{root}/usr/lib/glewlwyd/client"
user_auth_scheme_module_path = "{root}/usr/lib/glewlwyd/scheme"
plugin_module_path = "{root}/usr/lib/glewlwyd/plugin"
database = {{ type = "sqlite3"; path = "{database}"; }};
"""


_LOGIN_PAGE = """\
<!doctype html><title>Glewlwyd</title><form><label>Password<input></label><button>Continue</button></form><script>
document.forms[0].onsubmit = async (event) => {
    event.preventDefault();
    const body = JSON.stringify({ username: "admin", password: event.target[0].value });
    await fetch("/api/auth/", { method: "POST", body, headers: { "Content-Type": "application/json" } });
    location = new URLSearchParams(location.search).get("callback_url") + "&g_continue";
};
</script>
"""
"""Replaces the provider's own web application, which is another package. It uses the same API."""


class Glewlwyd:
    """url: The issuer. redirect: The client's redirect URI. secret: The client's, or '' for a public client."""

    def __init__(self, port, redirect, secret=""):
        self.url = f"http://127.0.0.1:{port}/api/oidc"
        self._port = port
        self._redirect = redirect
        self._secret = secret
        self._cookie = ""

    def set_up(self):
        self._cookie = self._send("POST", "/auth/", {"username": "admin", "password": "password"})[0]["set-cookie"]
        key, pem = rsa.generate_private_key(65537, 2048), serialization.Encoding.PEM
        private = key.private_bytes(pem, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption())
        public = key.public_key().public_bytes(pem, serialization.PublicFormat.SubjectPublicKeyInfo)
        parameters = {
            "iss": self.url, "jwt-type": "rsa", "jwt-key-size": "256", "key": private.decode(), "cert": public.decode(),
            "access-token-duration": 3600, "refresh-token-duration": 3600, "code-duration": 600, "jwks-show": True,
            "auth-type-code-enabled": True, "auth-type-id-token-enabled": True, "auth-type-token-enabled": False,
            "auth-type-none-enabled": False, "auth-type-password-enabled": False, "auth-type-client-enabled": False,
            "auth-type-refresh-enabled": True, "allow-non-oidc": False, "subject-type": "public", "pkce-allowed": True,
        }  # fmt: skip
        plugin = {"module": "oidc", "name": "oidc", "display_name": "OpenID Connect", "parameters": parameters}
        self._send("POST", "/mod/plugin/", plugin)
        client = {"client_id": CLIENT, "name": CLIENT, "confidential": False, "enabled": True, "scope": []}
        if self._secret:
            client |= {"confidential": True, "password": self._secret}
            client["token_endpoint_auth_method"] = ["client_secret_basic"]
        self._send("POST", "/client/", client | {"redirect_uri": [self._redirect], "authorization_type": ["code"]})
        self._send("PUT", "/user/admin", {"scope": ["g_admin", "g_profile", "openid"], "enabled": True})
        self._send("PUT", f"/auth/grant/{CLIENT}", {"scope": "openid"})

    def id_token(self):
        """Runs the authorization code flow for the user, and returns the ID token."""
        client = {"client_id": CLIENT, "redirect_uri": self._redirect}
        query = urlencode({**client, "response_type": "code", "scope": "openid", "nonce": "0123456789"})
        location = self._send("GET", f"/oidc/auth?{query}&g_continue")[0]["location"]
        code = parse_qs(urlsplit(location).query)["code"][0]
        form = urlencode({**client, "grant_type": "authorization_code", "code": code})
        return json.loads(self._send("POST", "/oidc/token", form)[1])["id_token"]

    def _send(self, method, path, content=None):
        kind = "application/json" if isinstance(content, dict) else "application/x-www-form-urlencoded"
        headers = {"Cookie": self._cookie.partition(";")[0], "Content-Type": kind}
        with closing(http.client.HTTPConnection("127.0.0.1", self._port, timeout=60)) as connection:
            connection.request(
                method, f"/api{path}", json.dumps(content) if isinstance(content, dict) else content, headers
            )
            response = connection.getresponse()
            body = response.read()
        assert response.status < 400, (path, response.status, body)
        return response.headers, body


def _unpack(folder):
    """Installs the libraries that the package needs, and unpacks it into a folder. Raises ToolsMissing."""
    folder.mkdir(parents=True, exist_ok=True)
    apt_install(["dpkg"])  # This also fetches the package lists.
    run(["env", "--chdir", str(folder), "apt-get", "download", "-qq", "glewlwyd"])
    (package,) = folder.glob("*.deb")
    depends = subprocess.run(["dpkg-deb", "-f", package, "Depends"], capture_output=True, text=True, check=True).stdout
    apt_install([each.split()[0] for each in depends.split(", ") if each.startswith("lib")])
    run(["dpkg-deb", "-x", str(package), str(folder)])


@contextmanager
def running_glewlwyd(folder, redirect="http://127.0.0.1/callback", secret=""):
    """Yields a Glewlwyd. Raises ToolsMissing if the package cannot be installed."""
    root = installed("glewlwyd", b"1", _unpack)
    with closing(sqlite3.connect(folder / "glewlwyd.db")) as database:
        database.executescript((root / _SCHEMA).read_text())
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    (folder / "pages").mkdir()
    (folder / "pages/login.html").write_text(_LOGIN_PAGE)
    places = {"root": root, "port": port, "database": folder / "glewlwyd.db", "pages": folder / "pages"}
    (folder / "glewlwyd.conf").write_text(_CONFIGURATION.format(**places))

    def is_listening():
        assert process.poll() is None, (folder / "glewlwyd.log").read_text()
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", port)) == 0

    with (folder / "glewlwyd.log").open("w") as log:
        command = [root / "usr/bin/glewlwyd", f"--config-file={folder / 'glewlwyd.conf'}"]
        with subprocess.Popen(command, stdout=log, stderr=log) as process:
            try:
                until(is_listening, "Glewlwyd listens")
                provider = Glewlwyd(port, redirect, secret)
                provider.set_up()
                yield provider
            finally:
                process.kill()

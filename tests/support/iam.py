"""Clients of the IAM API and of STS for an in-process Site, and an OpenID Connect provider on loopback."""

import base64
import hashlib
import itertools
import json
import secrets
import threading
import time
from copy import copy
from dataclasses import dataclass, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote_plus, urlencode, urlsplit
from xml.etree.ElementTree import fromstring

import jwt
from cryptography.hazmat.primitives.asymmetric import ec

from objstore.runtime.shared_memory.generations import Generations
from tests.s3.signing import Signer
from tests.support.both_apis import Site
from tests.support.clock import SimClock

OWNER = "main:owner"
FORM = "application/x-www-form-urlencoded; charset=utf-8"
_numbers = itertools.count()


def new_name(prefix="name"):
    return f"{prefix}-{next(_numbers)}"


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def allow(action, resource="*", **more):
    return {"Effect": "Allow", "Action": action, "Resource": resource, **more}


def deny(action, resource="*", **more):
    return allow(action, resource, **more) | {"Effect": "Deny"}


def trusting(principal, action="sts:AssumeRole", **more):
    return policy({"Effect": "Allow", "Principal": principal, "Action": action, **more})


@dataclass
class Result:
    """A response of the query protocol. result["Name"] is the text of the first element of that name."""

    status: int
    body: bytes

    def all(self, name):
        return [each.text for each in fromstring(self.body).iter() if each.tag.rpartition("}")[2] == name]

    def __getitem__(self, name):
        assert self.all(name), self.body
        return self.all(name)[0]

    @property
    def code(self):
        return "" if self.status == 200 else self["Code"]

    @property
    def signer(self):
        """The credentials in the response."""
        return Signer(self["AccessKeyId"], self["SecretAccessKey"], token="".join(self.all("SessionToken")))


def form(action, version="2010-05-08", **parameters):
    """Encodes a request. A double underscore in a parameter's name stands for a dot."""
    named = {name.replace("__", "."): value for name, value in parameters.items()}
    return urlencode({"Action": action, "Version": version, **named}).encode()


class Iam:
    """Calls IAM and STS as `who`, which is account:user or a Signer."""

    def __init__(self, site, who=OWNER):
        self.site = site
        self.signer = who if isinstance(who, Signer) else Signer(who, "secret")

    def attempt(self, action, **parameters):
        return self._send("iam", form(action, **parameters))

    def __call__(self, action, **parameters):
        result = self.attempt(action, **parameters)
        assert result.status == 200, result.body
        return result

    def sts(self, action, **parameters):
        return self._send("sts", form(action, "2011-06-15", **parameters))

    def _send(self, service, body):
        answer = self.site.s3(replace(self.signer, service=service), "POST", "/", body, content_type=FORM)
        return Result(answer.status, answer.body)

    def user(self, *statements, name=None, **parameters):
        """Creates a user with an inline policy and an access key. Returns the name and the Signer."""
        name = name or new_name("user")
        self("CreateUser", UserName=name, **parameters)
        if statements:
            self("PutUserPolicy", UserName=name, PolicyName="own", PolicyDocument=policy(*statements))
        return name, self("CreateAccessKey", UserName=name).signer

    def role(self, trust, *statements):
        """Creates a role with an inline policy, and returns its ARN."""
        name = new_name("role")
        arn = self("CreateRole", RoleName=name, AssumeRolePolicyDocument=trust)["Arn"]
        if statements:
            self("PutRolePolicy", RoleName=name, PolicyName="own", PolicyDocument=policy(*statements))
        return arn

    def managed(self, *statements):
        return self("CreatePolicy", PolicyName=new_name("policy"), PolicyDocument=policy(*statements))["Arn"]


class OtherNode(Site):
    """A proxy that learns of no change through shared memory, and whose leases follow `clock`."""

    def __init__(self, nodes, **users):
        proxy = nodes.proxy()
        super().__init__(proxy, **users)
        self.clock, self.identities = SimClock(), proxy.app.access_keys
        services = copy(self.identities._services)
        services.clock, services.generations = self.clock, Generations()
        self.identities._services = self.identities._cache._services = self.identities._index._services = services


class MockIssuer:
    """Serves a discovery document and a key set, and signs tokens. `requests` has the paths that it has served.

    It also runs the authorization code flow with PKCE, in which every login succeeds at once.
    claims: The further claims of the next logins. response: Replaces parameters of the redirection to the client.
    secret: The client's secret, or None for a public client.
    """

    def __init__(self):
        self.keys = {"first": ec.generate_private_key(ec.SECP256R1())}
        self.requests = []
        self.discovery = {}
        self.is_down = False
        self.claims, self.response, self.secret = {}, {}, None
        self._logins = {}
        issuer = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                issuer.requests.append(self.path)
                if urlsplit(self.path).path.endswith("/authorize"):
                    return self.respond(302, {}, Location=issuer.authorize(self.path))
                self.respond(200, issuer._document(self.path))

            def do_POST(self):
                fields = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
                self.respond(*issuer._redeem(fields, self.headers.get("Authorization")))

            def respond(self, status, content, **headers):
                body = json.dumps(content).encode()
                self.send_response(503 if issuer.is_down else status)
                for name, value in headers.items():
                    self.send_header(name, value)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.name = f"127.0.0.1:{self._server.server_port}/realm"
        self.url = f"http://{self.name}"

    def __enter__(self):
        threading.Thread(target=self._server.serve_forever, args=(0.02,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self._server.shutdown()
        self._server.server_close()

    def _document(self, path):
        if path.endswith("/keys"):
            public = jwt.algorithms.ECAlgorithm.to_jwk
            return {"keys": [public(key.public_key(), as_dict=True) | {"kid": kid} for kid, key in self.keys.items()]}
        endpoints = {"authorization_endpoint": f"{self.url}/authorize", "token_endpoint": f"{self.url}/token"}
        return {"issuer": self.url, "jwks_uri": f"{self.url}/keys", **endpoints, **self.discovery}

    def authorize(self, url):
        """Logs the user in, and returns the URL to which the browser is redirected."""
        request, code = dict(parse_qsl(urlsplit(url).query)), f"code-{secrets.token_hex(8)}"
        self._logins[code] = request
        return f"{request['redirect_uri']}?{urlencode({'code': code, 'state': request['state'], **self.response})}"

    def _redeem(self, fields, authorization):
        secret = fields.get("client_secret")
        if bool(authorization) == ("client_id" in fields):
            return 400, {"error": "invalid_request"}
        if authorization:
            secret = unquote_plus(base64.b64decode(authorization.split()[1]).decode().partition(":")[2])
        if secret != self.secret:
            return 401, {"error": "invalid_client"}
        request = self._logins.pop(fields["code"], {})
        digest = base64.urlsafe_b64encode(hashlib.sha256(fields["code_verifier"].encode()).digest())
        sent = {"code_challenge": digest.decode().rstrip("="), "redirect_uri": fields["redirect_uri"]}
        if not sent.items() <= request.items():
            return 400, {"error": "invalid_grant", "error_description": f"{fields['code']} is invalid"}
        return 200, {"id_token": self.token(**{"nonce": request["nonce"], **self.claims})}

    def token(self, key=None, algorithm="ES256", header=(), **claims):
        """Returns an ID token. A claim that is None is left out."""
        claims = {"iss": self.url, "sub": "ann", "aud": "app", "exp": int(time.time()) + 600, **claims}
        present = {name: value for name, value in claims.items() if value is not None}
        key = None if algorithm == "none" else jwt.Key.load(key or self.keys["first"], algorithm)
        return jwt.encode(present, key, algorithm, {"kid": "first", **dict(header)})

"""A client of MinIO's admin API for an in-process Site."""

import json
from dataclasses import replace
from urllib.parse import quote, urlencode

from objstore.runtime.minio_bodies import BodyAlgorithm, decrypt_body, encrypt_body
from tests.s3.signing import Signer
from tests.support.iam import OWNER, new_name, policy

PREFIX = "/minio/admin/v3/"
SECRET = "a-chosen-secret"
_ENCRYPTED = ("add-user", "add-service-account", "update-service-account", "idp/builtin/policy/")


class Admin:
    """Calls the API as `who`, which is account:user or a Signer."""

    def __init__(self, site, who=OWNER):
        self.site = site
        self.signer = who if isinstance(who, Signer) else Signer(who, "secret")

    def attempt(self, method, route, content=None, /, **query):
        """content: The bytes of the body, or a value for JSON, which is encrypted if the route requires that."""
        body = content or b""
        if content is not None and not isinstance(content, bytes):
            body = json.dumps(content).encode()
            if route.startswith(_ENCRYPTED):
                body = encrypt_body(self.signer.secret, body, BodyAlgorithm.PBKDF2_AES)
        target = PREFIX + route + (f"?{urlencode(query, doseq=True, quote_via=quote)}" if query else "")
        return self.site.s3(replace(self.signer, region=""), method, target, body)

    def code(self, method, route, content=None, /, **query):
        """Returns the code of the error, or '' after a success."""
        answer = self.attempt(method, route, content, **query)
        return "" if answer.status < 300 else json.loads(answer.body)["Code"]

    def __call__(self, method, route, content=None, /, **query):
        answer = self.attempt(method, route, content, **query)
        assert answer.status < 300, answer.body
        try:
            return json.loads(answer.body or b"null")
        except ValueError:
            return json.loads(decrypt_body(self.signer.secret, answer.body))

    def policy(self, *statements):
        name = new_name("policy")
        self("PUT", "add-canned-policy", policy(*statements).encode(), name=name)
        return name

    def attach(self, holder, *policies, is_group=False):
        query = {"userOrGroup": holder, "isGroup": str(is_group).lower(), "policyName": ",".join(policies)}
        self("PUT", "set-user-or-group-policy", **query)

    def user(self, *policies):
        """Creates a user with these policies, and returns its Signer."""
        name = new_name("user")
        self("PUT", "add-user", {"secretKey": SECRET, "status": "enabled"}, accessKey=name)
        if policies:
            self.attach(name, *policies)
        return Signer(name, SECRET)

    def service_account(self, *statements, **fields):
        """Creates a service account, and returns its Signer."""
        limit = {"policy": json.loads(policy(*statements))} if statements else {}
        credentials = self("PUT", "add-service-account", {**limit, **fields})["credentials"]
        return Signer(credentials["accessKey"], credentials["secretKey"])

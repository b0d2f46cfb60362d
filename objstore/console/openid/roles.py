"""Exchanges an ID token for a role's session, as a client of the proxy's AssumeRoleWithWebIdentity."""

import logging
import re
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import quote, urlencode
from xml.etree.ElementTree import ParseError, fromstring

from objstore.console.api.request import ConsoleRefused
from objstore.console.forwarding import VIA
from objstore.http.client.external import ServiceClient, ServiceError
from objstore.http.server.console_channel import ConsoleChannel
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.proxy.s3.auth.sessions import BEARER_PREFIX

FORM_TYPE = "application/x-www-form-urlencoded"
_NOT_IN_SESSION_NAME = re.compile(r"[^\w+=,.@-]", re.ASCII)
_log = logging.getLogger("objstore.console")


@dataclass(frozen=True, slots=True)
class ConsoleRoles:
    """The roles that single sign-on offers, in the order in which they are tried.

    url, outgoing: The proxy's address without a path, and the client for it.
    channel: Tells the proxy the browser's address, for the conditions of trust policies. None without a channel.
    """

    arns: tuple[str, ...]
    lifetime_s: int
    url: str
    outgoing: ServiceClient
    channel: ConsoleChannel | None

    def assume(self, id_token: str, user: str, environ: Environ) -> Mapping[str, str]:
        """Returns the first `role` that allows the user, a `token` and the account's `path`. Raises ConsoleRefused."""
        form = {
            "Action": "AssumeRoleWithWebIdentity",
            "Version": "2011-06-15",
            "WebIdentityToken": id_token,
            "RoleSessionName": _NOT_IN_SESSION_NAME.sub("-", user)[:64].ljust(2, "-"),
            "DurationSeconds": str(self.lifetime_s),
            "EndsWithTrust": "true",
        }
        reasons = []
        for arn in self.arns:
            result = self._send({**form, "RoleArn": arn}, environ)
            if "SessionToken" in result:
                token = f"{BEARER_PREFIX}{result['SecretAccessKey']}.{result['SessionToken']}"
                return {"role": arn, "token": token, "path": f"/v1/{quote(result['StorageAccount'], safe='')}"}
            _log.info("single sign-on: user=%r role=%s was refused: %r", user, arn, result["Message"])
            if result["Code"] == "ValidationError":
                # The role trusts the user, who must not get a later role because of a wrong setting.
                step = "The operator must raise it, or lower openid_session_seconds."
                raise ConsoleRefused(HTTPStatus.FORBIDDEN, f"{arn}: {result['Message']} {step}")
            if result["Code"] != "AccessDenied":
                reasons.append(f"{arn}: {result['Message']}")
        text = f"No role of this console allows {user}. Ask the account's owner to add you to a role's trust policy."
        raise ConsoleRefused(HTTPStatus.FORBIDDEN, " ".join([text, *reasons]))

    def _send(self, form: Mapping[str, str], environ: Environ) -> Mapping[str, str]:
        """Returns the text of the elements in STS's result or refusal, by name. Raises ConsoleRefused."""
        headers = [("Content-Type", FORM_TYPE), VIA, *([self.channel.header_for(environ)] if self.channel else [])]
        try:
            response = self.outgoing.request("POST", f"{self.url}/", headers, urlencode(form).encode())
        except ServiceError as error:
            raise _unavailable(error) from None
        try:
            found = {each.tag.rpartition("}")[2]: each.text or "" for each in fromstring(response.body).iter()}
        except ParseError:
            found = {}
        expected = {"SessionToken", "StorageAccount"} if response.status == HTTPStatus.OK else {"Code", "Message"}
        is_transient = found.get("Code") == "IDPCommunicationError"
        if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR or is_transient or not expected <= found.keys():
            raise _unavailable(f"POST {self.url}/ returned {response.status} {found.get('Message', '')}")
        return found


def _unavailable(reason: object) -> ConsoleRefused:
    _log.error("single sign-on: cannot assume a role: %s", reason)
    text = "The proxy could not start a session. Try again. The console's log has the reason."
    return ConsoleRefused(HTTPStatus.SERVICE_UNAVAILABLE, text)

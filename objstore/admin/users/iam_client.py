"""Calls of the IAM API for commands, with the token of the user's Swift API session (proxy/s3/iam/endpoint.py)."""

from collections.abc import Mapping
from urllib.parse import unquote, urlencode
from xml.etree.ElementTree import Element, ParseError, fromstring

from objstore.client.account import Account
from objstore.client.errors import ClientError, RequestRefused
from objstore.client.exchange import BytesBody
from objstore.http.status import HTTPStatus

_ERRORS = (400, 403, 404, 409, 501, 503)
_NO_IAM = "this proxy does not serve the IAM API; it needs a release that has it, with the s3api filter enabled"


class IamRefused(RequestRefused):
    """The cluster responded with an error of IAM. `code` is the error's code, such as NoSuchEntity."""

    def __init__(self, text: str, status: int, code: str) -> None:
        super().__init__(text, status)
        self.code = code


class IamClient:
    """The identities of one account. Every method raises ClientError, whose subclass IamRefused has the error code."""

    def __init__(self, account: Account) -> None:
        self._session = account.session

    def call(self, action: str, parameters: Mapping[str, str] | None = None) -> Element:
        """Performs an action, and returns its response with the namespace removed from all names."""
        body = BytesBody(urlencode({"Action": action, "Version": "2010-05-08", **(parameters or {})}).encode())
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        response = self._session.request("POST", query={"iam": ""}, headers=headers, body=body, also=_ERRORS)
        try:
            root = fromstring(response.body)
        except ParseError:
            raise ClientError(_NO_IAM) from None
        for element in root.iter():
            element.tag = element.tag.rpartition("}")[2]
        if root.tag not in ("ErrorResponse", f"{action}Response"):
            raise ClientError(_NO_IAM)
        if response.status != HTTPStatus.OK:
            raise IamRefused(text_of(root, "Message"), response.status, text_of(root, "Code"))
        return root

    def listed(self, action: str, element: str, parameters: Mapping[str, str] | None = None) -> list[Element]:
        """Returns the members of a listing, from all its pages."""
        found: list[Element] = []
        asked = dict(parameters or {})
        while True:
            page = self.call(action, asked)
            found += page.iterfind(f"*/{element}/member")
            if text_of(page, "IsTruncated") != "true":
                return found
            asked["Marker"] = text_of(page, "Marker")

    def names(self, action: str, element: str, field: str, parameters: Mapping[str, str] | None = None) -> list[str]:
        """Returns one field of each member of a listing, or for the field '.' the members themselves."""
        return [each.findtext(field) or "" for each in self.listed(action, element, parameters)]

    def policy_arn(self, name: str) -> str:
        """Returns the ARN of the account's own policy with this name, or else of AWS's. An ARN is returned as it is."""
        if name.startswith("arn:"):
            return name
        for scope in ("Local", "AWS"):
            for arn in self.names("ListPolicies", "Policies", "Arn", {"Scope": scope}):
                if arn.rpartition("/")[2].lower() == name.lower():
                    return arn
        raise IamRefused(f"there is no policy {name}; see: objstore iam policy list", 404, "NoSuchEntity")


def text_of(element: Element, name: str) -> str:
    """Returns the text of the first descendant with this name, or ''."""
    return element.findtext(f".//{name}") or ""


def document_of(element: Element, name: str) -> str:
    """Returns a policy document of a response, in which it is URL-encoded."""
    return unquote(text_of(element, name))

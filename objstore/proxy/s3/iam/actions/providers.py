"""OpenID Connect providers. An account can only choose among the issuers that the operator has configured.

Thumbprints are stored for the tools that send them. Certificates are verified against certificate authorities, as AWS
does for the providers whose authorities it knows.
"""

import re
from collections.abc import Mapping

from objstore.proxy.authz.iam.directory import PROVIDER, IamProvider
from objstore.proxy.s3.iam.actions.tags import authorize_creation, requested_tags
from objstore.proxy.s3.iam.call import IamAction, IamCall, check_limit, tag_fields
from objstore.proxy.s3.iam.openid import provider_name
from objstore.proxy.s3.iam.query import Fields, QueryRefused, invalid, iso_time, members

_CLIENT_IDS_MAX, _THUMBPRINTS_MAX = 100, 5
_THUMBPRINT = re.compile(r"[0-9A-Fa-f]{40}")


def _add_client(provider: IamProvider, client_id: str) -> None:
    if not 1 <= len(client_id) <= 255 or not client_id.isprintable():
        raise invalid("A client ID must have 1 to 255 printable characters.")
    if client_id not in provider.client_ids:
        check_limit(provider.client_ids, _CLIENT_IDS_MAX, "client IDs for a provider")
        provider.client_ids.append(client_id)


def _thumbprints(call: IamCall) -> list[str]:
    found = call.parameters.each("ThumbprintList")
    if len(found) > _THUMBPRINTS_MAX or not all(map(_THUMBPRINT.fullmatch, found)):
        raise invalid(f"ThumbprintList must have at most {_THUMBPRINTS_MAX} values of 40 hexadecimal digits.")
    return found


def _create(call: IamCall) -> Fields:
    url = call.parameters.required("Url").strip()
    provider = IamProvider(
        name=provider_name(url),
        created_s=call.now_s,
        tags=requested_tags(call),
        client_ids=[],
        thumbprints=_thumbprints(call),
    )
    authorize_creation(call, PROVIDER, provider)
    if url.rstrip("/") not in {each.rstrip("/") for each in call.issuers}:
        why = f"The issuer {url[:256]!r} is not configured. The operator must add it to openid_issuers in"
        raise QueryRefused("InvalidInput", f"{why} [filter:s3api] of every proxy.")
    for client_id in call.parameters.each("ClientIDList"):
        _add_client(provider, client_id)
    call.check_new(PROVIDER, call.directory.providers, provider.name)
    call.directory.providers[provider.name.lower()] = provider
    return [("OpenIDConnectProviderArn", call.directory.arn_of(PROVIDER, provider)), *tag_fields(provider)]


def _get(call: IamCall) -> Fields:
    provider = call.provider()
    # AWS leaves out the scheme, and allows no port. Terraform cannot compare a URL that has a port but no scheme.
    url = f"https://{provider.name}" if ":" in provider.name else provider.name
    fields: Fields = [("Url", url), ("CreateDate", iso_time(provider.created_s))]
    fields += [("ClientIDList", members(provider.client_ids)), ("ThumbprintList", members(provider.thumbprints))]
    return fields + tag_fields(provider)


def _list(call: IamCall) -> Fields:
    directory = call.directory
    call.authorize(directory.arn(PROVIDER, ""))
    arns = sorted(directory.arn_of(PROVIDER, each) for each in directory.providers.values())
    return [("OpenIDConnectProviderList", members([("Arn", arn)] for arn in arns))]


def _delete(call: IamCall) -> None:
    del call.directory.providers[call.provider().name.lower()]


def _add_client_id(call: IamCall) -> None:
    _add_client(call.provider(), call.parameters.required("ClientID"))


def _remove_client_id(call: IamCall) -> None:
    provider, client_id = call.provider(), call.parameters.required("ClientID")
    provider.client_ids = [each for each in provider.client_ids if each != client_id]


def _update_thumbprints(call: IamCall) -> None:
    provider = call.provider()
    provider.thumbprints = _thumbprints(call)


ACTIONS: Mapping[str, IamAction] = {
    "CreateOpenIDConnectProvider": _create,
    "GetOpenIDConnectProvider": _get,
    "ListOpenIDConnectProviders": _list,
    "DeleteOpenIDConnectProvider": _delete,
    "AddClientIDToOpenIDConnectProvider": _add_client_id,
    "RemoveClientIDFromOpenIDConnectProvider": _remove_client_id,
    "UpdateOpenIDConnectProviderThumbprint": _update_thumbprints,
}

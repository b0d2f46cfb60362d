"""The actions of objstore iam for managed policies and OpenID Connect providers."""

import argparse
import json
from collections.abc import Mapping

from objstore.admin.users.iam_client import IamClient, IamRefused, document_of, text_of
from objstore.cli.iam.action import IamCommand, Outcome, read_document
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, USAGE, CommandError, Terminal
lazy from objstore.proxy.s3.iam.openid import provider_name

_VERSIONS_MAX = 5


def _older_versions(iam: IamClient, named: Mapping[str, str]) -> list[str]:
    """Returns the versions besides the default one, the newest first."""
    versions = iam.listed("ListPolicyVersions", "Versions", named)
    return [text_of(each, "VersionId") for each in versions if text_of(each, "IsDefaultVersion") != "true"]


def _set(iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    document = {"PolicyDocument": read_document(arguments.value, terminal)}
    try:
        iam.call("CreatePolicy", {"PolicyName": arguments.name, **document})
    except IamRefused as error:
        if error.code != "EntityAlreadyExists":
            raise
        named = {"PolicyArn": iam.policy_arn(arguments.name)}
        for version in _older_versions(iam, named)[_VERSIONS_MAX - 2 :]:
            iam.call("DeletePolicyVersion", {**named, "VersionId": version})
        iam.call("CreatePolicyVersion", {**named, **document, "SetAsDefault": "true"})
    return _show(iam, arguments, terminal)


def _list(iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    rows = iam.listed("ListPolicies", "Policies")
    return [{"name": text_of(row, "PolicyName"), "arn": text_of(row, "Arn")} for row in rows]


def _holders(iam: IamClient, named: Mapping[str, str]) -> dict[str, list[str]]:
    kinds = ("User", "Group", "Role")
    return {f"{k.lower()}s": iam.names("ListEntitiesForPolicy", f"Policy{k}s", f"{k}Name", named) for k in kinds}


def _show(iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    named = {"PolicyArn": iam.policy_arn(arguments.name)}
    policy = iam.call("GetPolicy", named)
    version = text_of(policy, "DefaultVersionId")
    document = document_of(iam.call("GetPolicyVersion", {**named, "VersionId": version}), "Document")
    fields = {"name": text_of(policy, "PolicyName"), "arn": text_of(policy, "Arn"), "version": version}
    return {**fields, **_holders(iam, named), "document": json.loads(document)}


def _remove(iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    named = {"PolicyArn": iam.policy_arn(arguments.name)}
    holders = [name for names in _holders(iam, named).values() for name in names]
    if holders:
        why = f"the policy {arguments.name} is in use by {', '.join(holders)}; detach it first"
        raise CommandError(printable(why), code=FAILED)
    for version in _older_versions(iam, named):
        iam.call("DeletePolicyVersion", {**named, "VersionId": version})
    iam.call("DeletePolicy", named)
    return f"removed the policy {arguments.name}"


def _add_provider(iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    if not arguments.client_id:
        raise CommandError("iam provider add needs --client-id, the audience of the tokens to accept", code=USAGE)
    clients = {f"ClientIDList.member.{number}": each for number, each in enumerate(arguments.client_id, 1)}
    created = iam.call("CreateOpenIDConnectProvider", {"Url": arguments.name, **clients})
    return {"name": _provider_name(arguments.name), "arn": text_of(created, "OpenIDConnectProviderArn")}


def _list_providers(iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    arns = iam.names("ListOpenIDConnectProviders", "OpenIDConnectProviderList", "Arn")
    return [{"name": arn.partition("/")[2], "arn": arn} for arn in arns]


def _remove_provider(iam: IamClient, arguments: argparse.Namespace, terminal: Terminal) -> Outcome:
    name = _provider_name(arguments.name) or arguments.name
    iam.call("DeleteOpenIDConnectProvider", {"OpenIDConnectProviderArn": f"arn:aws:iam:::oidc-provider/{name}"})
    return f"removed the provider {name}"


def _provider_name(issuer: str) -> str:
    return provider_name(issuer)


COMMANDS: Mapping[tuple[str, str], IamCommand] = {
    ("policy", "set"): IamCommand("NAME FILE", "create or replace a policy; the file - is standard input", _set),
    ("policy", "list"): IamCommand("", "list the account's policies and the built-in ones", _list),
    ("policy", "show"): IamCommand("NAME", "show a policy and the identities that have it", _show),
    ("policy", "remove"): IamCommand("NAME", "remove a policy that is not in use", _remove),
    ("provider", "add"): IamCommand("URL", "trust an OpenID Connect issuer", _add_provider, ("client_id",)),
    ("provider", "list"): IamCommand("", "list the providers", _list_providers),
    ("provider", "remove"): IamCommand("URL", "remove a provider", _remove_provider),
}

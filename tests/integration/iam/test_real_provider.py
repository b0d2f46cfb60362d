"""AssumeRoleWithWebIdentity with the tokens and the keys of a provider that we did not write."""

import jwt
import pytest

from tests.integration.iam.test_roles import WEB_IDENTITY, assume
from tests.support.both_apis import Site
from tests.support.glewlwyd import CLIENT, running_glewlwyd
from tests.support.iam import Iam, allow, trusting

pytestmark = pytest.mark.long


def test_a_token_from_the_code_flow_of_glewlwyd_assumes_a_role(nodes, bucket, tmp_path):
    with running_glewlwyd(tmp_path) as provider:
        site, token = Site(nodes.proxy(), openid_issuers=provider.url), provider.id_token()
        created = Iam(site)("CreateOpenIDConnectProvider", Url=provider.url, ClientIDList__member__1=CLIENT)
        arn, subject = (
            created["OpenIDConnectProviderArn"],
            jwt.decode(token, options={"verify_signature": False})["sub"],
        )
        for wanted, status in (("another", 403), (subject, 200)):
            condition = {"StringEquals": {f"{arn.partition('/')[2]}:sub": wanted}}
            role = Iam(site).role(trusting({"Federated": arn}, WEB_IDENTITY, Condition=condition), allow("s3:Get*"))
            result = assume(site, role, token)
            assert result.status == status, result.body
        assert site.s3(result.signer, "GET", f"/{bucket}/a").body == b"content"

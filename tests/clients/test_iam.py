"""AWS's command, Terraform and `objstore iam` manage identities in a real cluster."""

import json

import pytest

from tests.clients import s3
from tests.clients.drivers import ClientFailed, Command
from tests.clients.test_terraform import terraform  # noqa: F401
from tests.clients.tools import python_with
from tests.support.cluster import Cluster, objstore
from tests.support.iam import MockIssuer, allow, policy, trusting

pytestmark = [pytest.mark.cluster, pytest.mark.long]
MAIN = """
terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

provider "aws" {}

variable "issuer" {}
variable "action" { default = "s3:GetObject" }

data "aws_iam_policy" "read_only" { name = "AmazonS3ReadOnlyAccess" }

data "aws_iam_policy_document" "objects" {
  statement {
    actions   = [var.action]
    resources = ["arn:aws:s3:::tf-iam/&{aws:username}/*"]
  }
}

resource "aws_iam_policy" "objects" {
  name        = "objects"
  path        = "/team/"
  description = "Each user's own folder"
  policy      = data.aws_iam_policy_document.objects.json
  tags        = { action = var.action }
}

resource "aws_iam_user" "app" {
  name                 = "tf-app"
  path                 = "/team/"
  permissions_boundary = "arn:aws:iam::aws:policy/AdministratorAccess"
  force_destroy        = true
  tags                 = { action = var.action }
}

resource "aws_iam_access_key" "app" { user = aws_iam_user.app.name }

resource "aws_iam_user_policy" "app" {
  user   = aws_iam_user.app.name
  policy = data.aws_iam_policy_document.objects.json
}

resource "aws_iam_user_policy_attachment" "app" {
  user       = aws_iam_user.app.name
  policy_arn = aws_iam_policy.objects.arn
}

resource "aws_iam_group" "team" { name = "tf-team" }

resource "aws_iam_user_group_membership" "app" {
  user   = aws_iam_user.app.name
  groups = [aws_iam_group.team.name]
}

resource "aws_iam_group_policy" "team" {
  group  = aws_iam_group.team.name
  policy = data.aws_iam_policy_document.objects.json
}

resource "aws_iam_group_policy_attachment" "team" {
  group      = aws_iam_group.team.name
  policy_arn = data.aws_iam_policy.read_only.arn
}

resource "aws_iam_role" "deploy" {
  name                  = "tf-deploy"
  description           = var.action
  max_session_duration  = 7200
  force_detach_policies = true
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { AWS = aws_iam_user.app.arn } }]
  })
}

resource "aws_iam_role_policy" "deploy" {
  role   = aws_iam_role.deploy.name
  policy = data.aws_iam_policy_document.objects.json
}

resource "aws_iam_role_policy_attachment" "deploy" {
  role       = aws_iam_role.deploy.name
  policy_arn = aws_iam_policy.objects.arn
}

resource "aws_iam_openid_connect_provider" "login" {
  url            = var.issuer
  client_id_list = [var.action]
}

output "key" {
  value     = [aws_iam_access_key.app.id, aws_iam_access_key.app.secret]
  sensitive = true
}
"""


@pytest.fixture(scope="module")
def issuer():
    with MockIssuer() as found:
        yield found


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, issuer):
    found = Cluster(tmp_path_factory.mktemp("iam") / "cluster")
    # Terraform insists on https. It only registers that issuer, which is therefore never contacted.
    found.configure("filter:s3api", "openid_issuers", f"{issuer.url}, https://{issuer.name}/tf")
    with found:
        yield found


def aws(cluster, key=None, **variables):
    """Returns a function that runs `aws`, with the administrator's key pair or another one, and parses its output."""
    environ = s3.environ(cluster) | variables
    if key is not None:
        environ |= {"AWS_ACCESS_KEY_ID": key[0], "AWS_SECRET_ACCESS_KEY": key[1]}
    command = Command(python_with("s3").parent / "aws", {name: value for name, value in environ.items() if value})
    return lambda words, *more: json.loads(command.output([*words.split(), *map(str, more)]) or "{}")


def test_aws_creates_a_user_whose_key_works_until_it_is_deleted(cluster):
    assert cluster.request("PUT", "/by-aws")[0] == 201
    admin, document = aws(cluster), policy(allow("s3:PutObject", "arn:aws:s3:::by-aws/*"))
    assert admin("iam create-user --user-name app --tags Key=a,Value=b")["User"]["Tags"] == [{"Key": "a", "Value": "b"}]
    arn = admin("iam create-policy --policy-name put --policy-document", document)["Policy"]["Arn"]
    assert admin("iam get-policy-version --version-id v1 --policy-arn", arn)["PolicyVersion"]["Document"] == json.loads(
        document
    )
    admin("iam attach-user-policy --user-name app --policy-arn", arn)
    assert len(admin("iam list-policies --page-size 3")["Policies"]) >= 8
    key = admin("iam create-access-key --user-name app")["AccessKey"]
    user = aws(cluster, (key["AccessKeyId"], key["SecretAccessKey"]))
    user("s3api put-object --bucket by-aws --key a")
    with pytest.raises(ClientFailed, match="AccessDenied"):
        user("iam list-users")
    admin("iam delete-access-key --user-name app --access-key-id", key["AccessKeyId"])
    with pytest.raises(ClientFailed, match="InvalidAccessKeyId"):
        user("s3api put-object --bucket by-aws --key a")


def iam_command(cluster, words, *more):
    code, output, errors = objstore("iam", *words.split(), *more, "--cluster", cluster.directory.root, "--json")
    return json.loads(output) if code == 0 else errors


def test_aws_exchanges_a_token_file_for_a_role_that_the_command_created(cluster, issuer, tmp_path):
    provider = iam_command(cluster, "provider add --client-id app", issuer.url)["arn"]
    (tmp_path / "trust").write_text(trusting({"Federated": provider}, "sts:AssumeRoleWithWebIdentity"))
    (tmp_path / "token").write_text(issuer.token() + "\n")
    role = iam_command(cluster, "role add pod --policy AmazonS3FullAccess --trust", tmp_path / "trust")["arn"]
    pod = aws(
        cluster, ("", ""), AWS_ROLE_ARN=role, AWS_WEB_IDENTITY_TOKEN_FILE=str(tmp_path / "token"), HOME=str(tmp_path)
    )
    assert ":assumed-role/pod/" in pod("sts get-caller-identity")["Arn"]
    pod("s3api create-bucket --bucket by-pod")
    (tmp_path / "large").write_bytes(bytes(9 << 20))
    pod("s3 cp --quiet", tmp_path / "large", "s3://by-pod/large")
    pod("s3 cp --quiet s3://by-pod/large s3://by-pod/copy")
    assert cluster.request("HEAD", "/by-pod/copy")[1]["content-length"] == str(9 << 20)
    _, output, _ = objstore("access", "by-pod", "admin:role/pod", "--cluster", cluster.directory.root)
    assert "read    yes  the identity policy AmazonS3FullAccess of the role pod, statement 1" in output
    assert iam_command(cluster, "role remove pod") and iam_command(cluster, "provider remove", issuer.url)["message"]
    assert (tmp_path / "token").read_text().strip() not in cluster.logs()


def test_the_command_manages_users_groups_and_policies(cluster, tmp_path):
    assert cluster.request("PUT", "/by-command")[0] == 201
    file = tmp_path / "policy.json"
    file.write_text("\ufeff" + policy(allow("s3:*", "arn:aws:s3:::by-command*")) + "\r\n")
    assert [iam_command(cluster, "policy set mine", file)["version"] for _ in range(7)][-1] == "v7"
    assert iam_command(cluster, "group add team --policy mine")["policies"] == ["mine"]
    assert "--secrets" in iam_command(cluster, "user add bob")
    assert "cannot be found" in iam_command(cluster, "user add bob --secrets --group absent")
    bob = iam_command(cluster, "user add bob --secrets --group team")
    login = {"ST_AUTH": cluster.auth_url, "ST_USER": bob["access_key"], "ST_KEY": bob["secret_key"]}
    assert objstore("cp", file, "objstore:by-command/", environ=login)[0] == 0
    assert "not authorized" in objstore("iam", "user", "list", environ=login)[2]
    assert "in use by team" in iam_command(cluster, "policy remove mine")
    assert iam_command(cluster, "group remove-user team bob")["users"] == []
    assert objstore("ls", "by-command", environ=login)[0] == 1
    assert "does not apply" in iam_command(cluster, "user list --external")
    for words in ("user remove bob", "group remove team", "policy remove mine"):
        assert iam_command(cluster, words)["message"].startswith("removed")
    assert bob["secret_key"] not in cluster.logs()


def test_terraform_applies_changes_and_destroys(cluster, issuer, terraform, tmp_path):  # noqa: F811
    assert cluster.request("PUT", "/tf-iam")[0] == 201
    (tmp_path / "main" / "main.tf").write_text(MAIN)
    (tmp_path / "main" / "terraform.tfvars").write_text(f'issuer = "https://{issuer.name}/tf"\n')
    terraform("init")
    terraform("apply", "-auto-approve")
    terraform("plan", "-detailed-exitcode")  # It fails if it finds something to do.
    user = aws(cluster, json.loads((tmp_path / "main" / "terraform.tfstate").read_text())["outputs"]["key"]["value"])
    with pytest.raises(ClientFailed, match="AccessDenied"):
        user("s3api put-object --bucket tf-iam --key tf-app/a")
    terraform("apply", "-auto-approve", "-var=action=s3:PutObject")
    user("s3api put-object --bucket tf-iam --key tf-app/a")
    user("sts assume-role --role-session-name test --role-arn arn:aws:iam::admin:role/tf-deploy")
    assert "13 destroyed" in terraform("destroy", "-auto-approve")

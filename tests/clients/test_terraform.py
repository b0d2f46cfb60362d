"""Terraform manages a bucket with all its settings, and keeps its locked state in another bucket.

Terraform is not a Debian package and its licence does not suit everyone, so this test runs only where it is already
installed. The provider hashicorp/aws is not downloaded either. It is taken from Terraform's local provider mirrors, or
from the directory that OBJSTORE_TERRAFORM_PLUGINS names, such as PREFIX/plugins of conda-forge's
terraform-provider-aws.
"""

import json
import os
import shutil
from pathlib import Path

import pytest

from tests.clients import s3
from tests.clients.drivers import ClientFailed, Command

pytestmark = pytest.mark.cluster
PROVIDER = "registry.terraform.io/hashicorp/aws"
STATE, LOCK = "/tf-state/a/terraform.tfstate", "/tf-state/a/terraform.tfstate.tflock"
MAIN = """
terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
  backend "s3" {
    bucket         = "tf-state"
    key            = "a/terraform.tfstate"
    use_lockfile   = true
    use_path_style = true
  }
}

provider "aws" {
  s3_use_path_style = true
  # Who knows the account's id asks S3 Control for a bucket's tags, at a host of that name (provider 6.23 and later).
  skip_requesting_account_id  = true
  skip_credentials_validation = true
}

variable "text" {
  default = "meow"
}

data "aws_caller_identity" "me" {}

resource "aws_s3_bucket" "photos" {
  bucket        = "tf-photos"
  force_destroy = true
  tags          = { team = "a b" }
}

resource "aws_s3_bucket_versioning" "photos" {
  bucket = aws_s3_bucket.photos.id
  versioning_configuration { status = "Enabled" }
}

resource "aws_s3_bucket_ownership_controls" "photos" {
  bucket = aws_s3_bucket.photos.id
  rule { object_ownership = "BucketOwnerEnforced" }
}

resource "aws_s3_bucket_public_access_block" "photos" {
  bucket                  = aws_s3_bucket.photos.id
  block_public_acls       = true
  block_public_policy     = true
  ignore_public_acls      = true
  restrict_public_buckets = true
}

resource "aws_s3_bucket_cors_configuration" "photos" {
  bucket = aws_s3_bucket.photos.id
  cors_rule {
    allowed_headers = ["*"]
    allowed_methods = ["GET", "PUT"]
    allowed_origins = ["https://example.com"]
    expose_headers  = ["ETag"]
    max_age_seconds = 3000
  }
}

resource "aws_s3_bucket_lifecycle_configuration" "photos" {
  bucket = aws_s3_bucket_versioning.photos.bucket
  rule {
    id     = "all"
    status = "Enabled"
    filter {}
    expiration { expired_object_delete_marker = true }
    abort_incomplete_multipart_upload { days_after_initiation = 7 }
    noncurrent_version_expiration {
      noncurrent_days           = 30
      newer_noncurrent_versions = 3
    }
  }
  rule {
    id     = "logs"
    status = "Enabled"
    filter {
      and {
        prefix                   = "logs/"
        tags                     = { kind = "log" }
        object_size_greater_than = 100
      }
    }
    expiration { date = "2100-01-01T00:00:00Z" }
  }
}

resource "aws_s3_bucket_policy" "photos" {
  bucket = aws_s3_bucket.photos.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { AWS = data.aws_caller_identity.me.arn }
      Action    = ["s3:GetObject", "s3:ListBucket"]
      Resource  = [aws_s3_bucket.photos.arn, "${aws_s3_bucket.photos.arn}/*"]
    }]
  })
}

resource "aws_s3_object" "cat" {
  bucket       = aws_s3_bucket_versioning.photos.bucket
  key          = "a b/cat.txt"
  content      = var.text
  content_type = "text/plain"
  metadata     = { colour = "black" }
  tags         = { kind = "cat" }
}

resource "aws_s3_object_copy" "copy" {
  bucket            = aws_s3_bucket_versioning.photos.bucket
  key               = "copy"
  source            = "${aws_s3_object.cat.bucket}/${aws_s3_object.cat.key}"
  tagging_directive = "REPLACE" # Or the second plan removes the tags that came along.
}
"""


def mirror():
    """Skips the test where there is none."""
    named = os.environ.get("OBJSTORE_TERRAFORM_PLUGINS")
    shared = os.environ.get("XDG_DATA_DIRS") or "/usr/local/share:/usr/share"
    data = os.environ.get("XDG_DATA_HOME") or Path.home() / ".local/share"
    places = [Path.home() / ".terraform.d/plugins"]
    places += [Path(place) / "terraform/plugins" for place in (data, *shared.split(":"))]
    for place in [Path(named)] if named else places:
        if (place / PROVIDER).is_dir():
            return place
    pytest.skip(f"no copy of the provider {PROVIDER}; OBJSTORE_TERRAFORM_PLUGINS can name a directory that has one")


@pytest.fixture
def terraform(cluster, tmp_path):
    """terraform("apply", …): what it prints."""
    program = shutil.which("terraform")
    if program is None:
        pytest.skip("no terraform on PATH: its releases are at developer.hashicorp.com/terraform/install")
    config = tmp_path / "terraformrc"
    config.write_text(
        "disable_checkpoint = true\n"
        f"provider_installation {{\n  filesystem_mirror {{\n    path = {json.dumps(str(mirror()))}\n  }}\n}}\n"
    )
    # Whatever else the provider may want to ask is asked of the cluster, too: the endpoint is that of all services.
    environ = s3.environ(cluster) | {"TF_CLI_CONFIG_FILE": str(config), "HOME": str(tmp_path), "TF_IN_AUTOMATION": "1"}
    # So are hosts that it makes up below the endpoint's: by a proxy no name is looked up.
    environ |= dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY"), cluster.endpoint) | {"NO_PROXY": "127.0.0.1"}
    command = Command(Path(program), environ)
    (tmp_path / "main").mkdir()
    (tmp_path / "main" / "main.tf").write_text(MAIN)

    def run(action, *arguments):
        return command.output([action, "-no-color", "-input=false", *arguments], cwd=tmp_path / "main")

    return run


def test_applied_twice_nothing_changes_and_then_all_of_it_goes(cluster, terraform):
    assert cluster.request("PUT", "/tf-state")[0] == 201
    terraform("init")
    terraform("apply", "-auto-approve")
    assert cluster.request("GET", "/tf-photos/copy")[2] == b"meow"
    terraform("plan", "-detailed-exitcode")  # Fails when it finds something to do.
    assert "1 changed" in terraform("apply", "-auto-approve", "-var=text=purr")
    assert cluster.request("GET", "/tf-photos/a b/cat.txt")[2] == b"purr"

    lock = json.dumps({"ID": "1", "Operation": "OperationTypeApply", "Who": "somebody else"}).encode()
    assert cluster.request("PUT", LOCK, body=lock)[0] == 201
    with pytest.raises(ClientFailed, match="somebody else"):
        terraform("destroy", "-auto-approve")
    assert cluster.request("DELETE", LOCK)[0] == 204

    assert "9 destroyed" in terraform("destroy", "-auto-approve")
    assert cluster.request("HEAD", "/tf-photos")[0] == 404
    assert json.loads(cluster.request("GET", STATE)[2])["resources"] == []

"""Prints the results of uses of MinIO's admin SDK as JSON. Runs in a Python with minio: ADDRESS ACCESS SECRET."""

import json
import sys
from datetime import UTC, datetime, timedelta

import urllib3
from minio import Minio, MinioAdmin
from minio.credentials import AssumeRoleProvider, StaticProvider
from minio.datatypes import PostPolicy
from minio.error import MinioAdminException

BUCKET, USER, KEY, SECRET = "by-sdk", "sdk-user", "sdk-service", "sdk secret/+="
ARN = f"arn:aws:s3:::{BUCKET}"


def document(*statements):
    return {"Version": "2012-10-17", "ID": "sdk", "Statement": list(statements)}


def main(address, access, secret):
    admin = MinioAdmin(endpoint=address, credentials=StaticProvider(access, secret), secure=False)
    own = MinioAdmin(endpoint=address, credentials=StaticProvider(USER, SECRET), secure=False)
    Minio(address, access, secret, secure=False).make_bucket(BUCKET)
    # This policy makes the bodies longer than one fragment of the cipher.
    long = [{"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": [f"{ARN}/{n}"]} for n in range(150)]
    uploads = {"Effect": "Allow", "Action": ["s3:*"], "Resource": [ARN, f"{ARN}/*"]}
    until = (datetime.now(UTC) + timedelta(days=30)).strftime("%Y-%m-%dT00:00:00Z")

    def upload_by_form():
        form = PostPolicy(BUCKET, datetime.now(UTC) + timedelta(hours=1))
        form.add_equals_condition("key", "form")
        fields = Minio(address, KEY, SECRET, secure=False, region="us-east-1").presigned_post_policy(form)
        fields |= {"key": "form", "file": ("form", b"content")}
        return urllib3.request("POST", f"http://{address}/{BUCKET}", fields=fields).status

    def read_with_placeholder_role():
        role = {"role_arn": "arn:xxx:xxx:xxx:xxxx", "role_session_name": "anything"}
        keys = AssumeRoleProvider(sts_endpoint=f"http://{address}", access_key=USER, secret_key=SECRET, **role)
        return len(Minio(address, credentials=keys, secure=False).get_object(BUCKET, "form").read())

    steps = {
        "user_add": lambda: admin.user_add(USER, SECRET),
        "user_list": lambda: json.loads(admin.user_list())[USER]["status"],
        "policy_add": lambda: admin.policy_add("sdk", policy=document(uploads, *long)),
        "policy_info": lambda: len(json.loads(admin.policy_info("sdk"))["Statement"]),
        "policy_list": lambda: json.loads(admin.policy_list())["sdk"]["ID"],
        "policy_set": lambda: admin.policy_set("sdk", user=USER),
        "attach_policy": lambda: admin.attach_policy(["readonly", "sdk"], user=USER),
        "detach_policy": lambda: admin.detach_policy(["readonly"], user=USER),
        "detach_policy again": lambda: admin.detach_policy(["readonly"], user=USER),
        "group_add": lambda: admin.group_add("sdk", [USER]),
        "group_disable": lambda: admin.group_disable("sdk"),
        "group_enable": lambda: admin.group_enable("sdk"),
        "group_info": lambda: admin.group_info("sdk"),
        "user_info": lambda: admin.user_info(USER),
        "get_policy_entities": lambda: admin.get_policy_entities([], [], ["sdk"]),
        "add_service_account": lambda: own.add_service_account(access_key=KEY, secret_key=SECRET, expiration=until),
        "list_service_account": lambda: own.list_service_account(USER),
        "get_service_account": lambda: len(json.loads(json.loads(own.get_service_account(KEY))["policy"])["Statement"]),
        "form upload": upload_by_form,
        "placeholder role": read_with_placeholder_role,
        "update_service_account": lambda: admin.update_service_account(access_key=KEY, status="off"),
        "form upload with a disabled key": upload_by_form,
        "delete_service_account": lambda: own.delete_service_account(KEY),
        "get_service_account again": lambda: admin.get_service_account(KEY),
        "bucket_quota_set": lambda: admin.bucket_quota_set(BUCKET, 1 << 20),
        "bucket_quota_get": lambda: json.loads(admin.bucket_quota_get(BUCKET))["quota"],
        "bucket_quota_clear": lambda: admin.bucket_quota_clear(BUCKET),
        "info": lambda: json.loads(admin.info())["mode"],
        "user_disable": lambda: admin.user_disable(USER),
        "user_info as a disabled user": lambda: own.user_info(USER),
        "user_remove": lambda: admin.user_remove(USER),
        "group_remove": lambda: admin.group_remove("sdk"),
        "policy_remove": lambda: admin.policy_remove("sdk"),
    }
    print(json.dumps({name: result_of(step) for name, step in steps.items()}))


def result_of(step):
    try:
        result = step()
    except MinioAdminException as error:
        return {"error": str(error).partition('"Code":')[2].split('"')[1]}
    return json.loads(result) if isinstance(result, str) and result.startswith("{") else result


if __name__ == "__main__":
    main(*sys.argv[1:])

"""Sets the policy, the CORS rules and the website configuration of a bucket."""

import json

INDEX = "<IndexDocument><Suffix>index.html</Suffix></IndexDocument>"
ERROR = "<ErrorDocument><Key>error.html</Key></ErrorDocument>"


def elements(**values):
    return "".join(f"<{name}>{value}</{name}>" for name, value in values.items())


def put_website(client, bucket, content):
    return client.put(f"{bucket}?website", elements(WebsiteConfiguration=content).encode())


def put_policy(main, bucket, **statement):
    statement = {"Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket[1:]}/*"} | statement
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()
    assert main.put(f"{bucket}?policy", policy).status in (200, 204)


def allow_origin(client, bucket, origin, method):
    rule = elements(CORSRule=elements(AllowedOrigin=origin, AllowedMethod=method))
    client.put(f"{bucket}?cors", elements(CORSConfiguration=rule).encode())

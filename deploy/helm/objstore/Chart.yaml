apiVersion: v2
name: objstore
description: A replicated object store with the S3 and OpenStack Swift APIs
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.25.0-0"
keywords: [s3, swift, object-storage]
annotations:
  # The protocol number of appVersion, as in objstore/core/wire/protocol.py.
  objstore/protocol: "1"

"""A multipart upload, step by step, through a client of tests/s3."""


class Upload:
    def __init__(self, client, key, headers=None):
        self.client = client
        self.key = key
        begun = client.ask("POST", f"{key}?uploads", b"", headers or {})
        assert begun.status == 200, begun
        self.id = begun.xml.findtext("UploadId")
        self.parts = {}

    def put(self, number, body=b"", headers=None):
        answer = self.client.put(f"{self.key}?partNumber={number}&uploadId={self.id}", body, headers or {})
        if answer.status == 200:
            self.parts[number] = answer.headers.get("etag") or answer.xml.findtext("ETag")
        return answer

    def complete(self, parts=None, headers=None, checksums=None):
        """checksums: CRC32 values by part number."""
        stated = {number: f"<ChecksumCRC32>{value}</ChecksumCRC32>" for number, value in (checksums or {}).items()}
        listed = "".join(
            f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag>{stated.get(number, '')}</Part>"
            for number, etag in (parts or sorted(self.parts.items()))
        )
        body = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
        return self.client.ask("POST", f"{self.key}?uploadId={self.id}", body, headers or {})

    def abort(self):
        return self.client.delete(f"{self.key}?uploadId={self.id}")

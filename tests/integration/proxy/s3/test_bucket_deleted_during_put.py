"""A PutObject whose bucket is deleted while its body arrives says that the bucket is missing, and not the key."""

from tests.support.both_apis import Site, _Body


def test_the_error_names_the_bucket(nodes):
    site = Site(nodes.proxy())
    bucket, request = site.bucket(), site.request

    class DeletingBody(_Body):
        def read(self, size=-1):
            self.delete()
            return super().read(size)

        def readinto(self, buffer):
            self.delete()
            return super().readinto(buffer)

        def delete(self):
            if not self.tell():
                assert site.s3("main:owner", "DELETE", f"/{bucket}").status == 204

    def with_deleting_body(*arguments):
        site.request = request
        return request(*arguments, environ={"wsgi.input": DeletingBody(b"body")})

    site.request = with_deleting_body
    answer = site.s3("main:owner", "PUT", f"/{bucket}/k", b"body")
    assert (answer.status, b"<Code>NoSuchBucket</Code>" in answer.body) == (404, True)

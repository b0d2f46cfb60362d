"""The BucketPair of a move. It sees only the keys that MinIO's files still have, so none of them counts as deleted."""

from dataclasses import replace

from objstore.client.copying.s3.listing import open_uploads
from objstore.client.copying.s3.upload import abort_upload
from objstore.client.copying.version import ListedObject
from objstore.migrate.importing.drives.pair import DriveBucketPair
from objstore.migrate.importing.model import ImportRecord, ImportWrite, ObjectContent
from objstore.migrate.importing.s3.bucket import S3BucketFacts, versioning_of
from objstore.migrate.importing.s3.transfer import abort_leftover_uploads


class MovingPair(DriveBucketPair):
    def adopt(self) -> None:
        """Takes all that the bucket has for the import's own, even without a journal. No client may have used it."""
        self._settings.adopt()
        if self._destination.account.head(f"/{self.name}") is not None:
            # After a power cut, the journal of release 0.6 may lack an upload whose parts fill the drives.
            for key, upload_id in list(open_uploads(self._destination, self.name)):
                abort_upload(self._destination, f"{self.name}/{key}", upload_id)

    def reopen(self) -> None:
        """Takes the place of prepare() in a bucket whose settings belong to its clients."""
        is_source_versioned = bool(versioning_of(self._source, self.source_name))
        is_versioned = bool(versioning_of(self._destination, self.name))
        self._facts = S3BucketFacts(is_source_versioned, is_versioned, counts_tags=True, may_have_locks=True)
        abort_leftover_uploads(self._destination, self._journal, self.name)

    def is_in_source(self, record: ImportRecord) -> bool:
        return True

    def copy(self, version: ListedObject, write: ImportWrite) -> str:
        def announce(content: ObjectContent) -> None:
            write.announce(content)
            if content.etag != version.etag:  # After a power cut, only its record could identify this copy.
                self._journal.sync()

        return super().copy(version, replace(write, announce=announce))

"""Brings the identities of the destination into the state that they have in the source.

An entry is changed or removed only while it is as the import has left it. Nothing is attached to an entry that differs
from the source's, and a user who would lack one of its Deny statements stays disabled.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace

from objstore.client.copying.errors import NotCopyable
from objstore.client.s3 import S3Refused
from objstore.migrate.importing.identities.entries import (
    GROUP,
    POLICY,
    ROOT,
    SERVICE_ACCOUNT,
    USER,
    ImportedEntry,
    ImportedKey,
    ImportedPolicy,
    ImportedServiceAccount,
    ImportedUser,
    StoreIdentities,
)
from objstore.migrate.importing.identities.ledger import IdentityLedger
from objstore.migrate.importing.identities.stores import as_on_minio, built_in_policy, service_account_in
from objstore.migrate.importing.identities.writes import remove_entry, set_user_status, write_entry
from objstore.migrate.importing.minio_admin import MinioAdmin
from objstore.migrate.importing.passes import ImportObserver
from objstore.migrate.importing.report import ImportCounts, ImportProblem
from objstore.proxy.authz.iam.aws_policies import MINIO_POLICIES
from objstore.proxy.authz.policy.minio_policies import has_denial

_DIFFERENT = "the destination has a different one of this name, which the import does not replace; remove it there"
_OTHER_SECRET = "the destination has it with another secret key, which the import does not replace; remove it there"
_UNVERIFIED = "the destination has a disabled one of this name, whose secret key cannot be compared; remove it there"
_CHANGED_HERE = "the source has deleted it, but it was changed in the destination; remove it there"


class IdentityImport:
    """One pass over the identities. `source` and `destination` are their states at its beginning.

    is_selected: Returns whether the entry of a kind and a name is copied. The others stay as they are, or absent.
    """

    def __init__(
        self,
        source: StoreIdentities,
        destination: StoreIdentities,
        admin: MinioAdmin,
        ledger: IdentityLedger,
        observer: ImportObserver,
        is_selected: Callable[[str, str], bool],
    ) -> None:
        self._is_selected = is_selected
        self._source, self._destination = source, destination
        self._admin, self._ledger, self._observer = admin, ledger, observer
        self._counts = ImportCounts()
        self._failed: set[tuple[str, str]] = set()
        self._removed: set[tuple[str, str]] = set()

    def run(self) -> ImportCounts:
        """Reports each refusal and continues. Raises ClientError if the destination does not respond."""
        source = self._source
        for (kind, name), reason in sorted(source.refused.items()):
            if self._is_selected(kind, name):
                self._fail(kind, name, reason)
            else:
                self._failed.add((kind, name))
        self._remove_deleted(SERVICE_ACCOUNT, USER)
        for name, policy in sorted(source.policies.items()):
            self._copy(POLICY, name, policy)
        for name, group in sorted(source.groups.items()):
            self._copy(GROUP, name, replace(group, policies=self._arrived(POLICY, group.policies)))
        for name, user in sorted(source.users.items()):
            self._copy_user(name, user)
        for name, account in sorted(source.service_accounts.items()):
            has_parent = account.parent == ROOT or (USER, account.parent) not in self._failed
            if self._is_selected(SERVICE_ACCOUNT, name) and not has_parent:
                self._fail(SERVICE_ACCOUNT, name, f"its parent {account.parent} was not copied")
            else:
                self._copy(SERVICE_ACCOUNT, name, account)
        self._remove_deleted(GROUP, POLICY)
        return self._counts

    def _copy_user(self, name: str, user: ImportedUser) -> None:
        groups = {each: self._source.groups[each] for each in user.groups}
        wanted = replace(user, policies=self._arrived(POLICY, user.policies), groups=self._arrived(GROUP, groups))
        active = [each for each, group in groups.items() if group.is_enabled]
        in_source = {*user.policies, *(policy for each in active for policy in groups[each].policies)}
        inherited = (policy for each in self._arrived(GROUP, active) for policy in groups[each].policies)
        missing = in_source.difference(wanted.policies, self._arrived(POLICY, inherited))
        denying = sorted(each for each in missing if has_denial(self._source.policies[each].document))
        self._copy(USER, name, replace(wanted, is_enabled=user.is_enabled and not denying))
        if not (user.is_enabled and self._is_selected(USER, name)) or (USER, name) in self._failed:
            return
        if denying:
            self._report(USER, name, f"it stays disabled, because it lacks the Deny statements of {', '.join(denying)}")
        elif in_source and len(active) < len(groups):
            self._observer.notice(
                f"the user {name} keeps its other policies although one of its groups is disabled; "
                "some releases of MinIO refuse all requests of such a user"
            )

    def _arrived(self, kind: str, names: Iterable[str]) -> tuple[str, ...]:
        return tuple(name for name in names if (kind, name) not in self._failed)

    def _copy(self, kind: str, name: str, wanted: ImportedEntry) -> None:
        if not self._is_selected(kind, name):
            if self._destination.entry(kind, name) is None:
                self._failed.add((kind, name))
            return
        with self._reporting(kind, name):
            ledger, exists = self._ledger, self._destination.entry(kind, name) is not None
            is_key = isinstance(wanted, ImportedKey)
            is_same = ledger.has_secret(kind, name, wanted.secret) if isinstance(wanted, ImportedKey) else True
            # A change that was made here stays, and is no conflict unless the source changes the entry too.
            if exists and is_same and ledger.has_written(kind, name, wanted):
                self._counts.unchanged += 1
                return
            current = self._current(kind, name)
            is_own = current is not None and (ledger.owns(kind, name, current) or self._is_unused_built_in(kind, name))
            if isinstance(current, ImportedPolicy) and not is_own and not has_denial(current.document):
                current = as_on_minio(current)  # The source's own text grants nothing here that it does not there.
            if current is not None and current != wanted and not is_own:
                raise NotCopyable(_DIFFERENT)
            if is_key and current is not None:
                is_same = self._keeps_secret(name, wanted, current, is_same, is_own=is_own)
            if current == wanted and is_same:
                self._counts.unchanged += 1
                if is_own and is_key:
                    ledger.complete(kind, name, wanted)
                return
            sent = replace(wanted, secret="") if isinstance(wanted, ImportedUser) and current and is_same else wanted
            self._write(kind, name, sent, current)
            ledger.complete(kind, name, wanted)

    def _keeps_secret(
        self, name: str, wanted: ImportedEntry, current: ImportedEntry, is_same: bool | None, *, is_own: bool
    ) -> bool:
        """Returns whether an existing key needs no new secret. Raises NotCopyable if it has one that was set here.

        is_same: Whether the import has last written the source's secret, if that is known.
        """
        assert isinstance(wanted, ImportedKey)
        if is_own and is_same is not None and (isinstance(current, ImportedUser) or not is_same):
            return is_same
        accepts = self._admin.accepts(name, wanted.secret)
        if accepts is False or (accepts is None and not is_own):
            raise NotCopyable(_UNVERIFIED if accepts is None else _OTHER_SECRET)
        return bool(accepts)

    def _write(self, kind: str, name: str, wanted: ImportedEntry, current: ImportedEntry | None) -> None:
        is_new = current is None or not self._ledger.owns(kind, name, current)
        self._ledger.begin(kind, name)
        try:
            write_entry(self._admin, name, wanted, current)
        except S3Refused:
            # Without a record, an entry that someone creates later is not mistaken for the import's.
            if kind == POLICY and current is not None:
                self._ledger.complete(kind, name, current)
            elif kind in (POLICY, SERVICE_ACCOUNT) or not self._admin.has(kind, name):
                self._ledger.forget(kind, name)
            raise
        if is_new:
            self._counts.copied += 1
        else:
            self._counts.updated += 1
            self._observer.identity_changed(kind, name, is_removed=False)

    def _is_unused_built_in(self, kind: str, name: str) -> bool:
        """Returns whether a policy is a built-in one that the source may redefine, because it is not attached here."""
        here = self._destination
        if kind != POLICY or name not in MINIO_POLICIES or here.policies[name] != built_in_policy(name):
            return False
        holders = [(USER, *each) for each in here.users.items()] + [(GROUP, *each) for each in here.groups.items()]
        return all(self._ledger.owns(*holder) for holder in holders if name in holder[2].policies)

    def _remove_deleted(self, *kinds: str) -> None:
        for kind in kinds:
            for name in self._ledger.names(kind):
                if self._source.entry(kind, name) is None and (kind, name) not in self._source.refused:
                    with self._reporting(kind, name):
                        self._remove(kind, name)

    def _remove(self, kind: str, name: str) -> None:
        current = self._current(kind, name)
        if current is not None:
            if not self._ledger.owns(kind, name, current):
                raise NotCopyable(_CHANGED_HERE)
            accounts = self._destination.service_accounts.items() if kind == USER else ()
            if any(each.parent == name and (SERVICE_ACCOUNT, key) not in self._removed for key, each in accounts):
                set_user_status(self._admin, name, is_enabled=False)
                self._ledger.begin(kind, name)
                raise NotCopyable("the source has deleted it, but it has service accounts here, so it is disabled")
            remove_entry(self._admin, kind, name)
            self._removed.add((kind, name))
            self._counts.removed += 1
            self._observer.identity_changed(kind, name, is_removed=True)
        self._ledger.forget(kind, name)

    def _current(self, kind: str, name: str) -> ImportedEntry | None:
        entry = self._destination.entry(kind, name)
        return (
            service_account_in(self._admin, name, entry.parent) if isinstance(entry, ImportedServiceAccount) else entry
        )

    @contextmanager
    def _reporting(self, kind: str, name: str) -> Iterator[None]:
        try:
            yield
        except (S3Refused, NotCopyable) as error:
            self._fail(kind, name, str(error))

    def _fail(self, kind: str, name: str, reason: str) -> None:
        self._failed.add((kind, name))
        self._counts.failed += 1
        self._report(kind, name, reason)

    def _report(self, kind: str, name: str, reason: str) -> None:
        self._counts.problems += 1
        self._observer.problem(ImportProblem("", f"{kind} {name}", "", reason))

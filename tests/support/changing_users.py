"""An in-process Site whose users are those of a real directory, which commands and edits change."""

from objstore.admin.users.operations import LocalUsers
from objstore.admin.users.removals import retire_removed
from objstore.admin.users.user_file import NewUser, UserFile
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.middleware.auth.tempauth.users import SectionSource
from objstore.runtime.disk.fs import Fs
from tests.s3.signing import Signer
from tests.support.both_apis import Site
from tests.support.cluster import objstore
from tests.support.iam import Iam, new_name

OWNER = "main:owner"


class ChangingSite(Site):
    """Every change takes effect at once. The methods name users as account:user."""

    def __init__(self, proxy, root):
        code, _, error = objstore("init", root, "--nodes", 1, "--replicas", 1, "--port", 0, "--part-power", 4)
        assert code == 0, error
        self.directory = ClusterDirectory(root)
        super().__init__(proxy, {}, source=SectionSource(self.directory.proxy_conf, "filter:tempauth", None))
        self.users = LocalUsers(self.directory, "test")
        for name in (OWNER, "alt:owner"):
            self.add(name, ".admin")
        self.iam, self.alt_iam = Iam(self), Iam(self, "alt:owner")
        for owner in (OWNER, "alt:owner"):  # An account exists once it has a bucket.
            assert self.s3(owner, "PUT", f"/{new_name('first')}").status == 200

    def new_user(self, account, *groups):
        return self.add(f"{account}:{new_name('user')}", *groups)

    def add(self, name, *groups):
        self.users.add(NewUser(*name.split(":"), "secret", groups))
        return self._changed(name, None)

    def remove(self, name):
        self.users.remove(*name.split(":"))
        self.reload()

    def set_groups(self, name, *groups):
        self.users.change_groups(*name.split(":"), groups)
        self.reload()

    def add_line(self, name, key, *groups):
        """Adds a user as an editor of the file would."""
        self._file().add(NewUser(*name.split(":"), key, groups))
        return self._changed(name, Signer(name, key))

    def remove_line(self, name):
        self._file().remove(*name.split(":"))

    def add_iam_user(self, name):
        account, _, own = name.partition(":")
        return self._changed(name, Iam(self, f"{account}:owner").user(name=own)[1])

    def remove_iam_user(self, name):
        account, _, own = name.partition(":")
        iam = Iam(self, f"{account}:owner")
        iam("DeleteAccessKey", UserName=own, AccessKeyId=self.iam_keys[name].access)
        iam("DeleteUser", UserName=own)

    def notice_edits(self):
        """Does what a running node does a moment after an edit."""
        retire_removed(self.directory)

    def reload(self):
        self.get("/auth/")  # A login checks the file at once.

    def _changed(self, name, signer):
        self.reload()
        self._tokens.pop(name, None)
        self.iam_keys[name] = signer
        return name

    def _file(self):
        return UserFile.open(self.directory.proxy_conf, Fs())

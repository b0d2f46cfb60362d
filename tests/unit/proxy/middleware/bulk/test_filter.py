"""The bulk filter in proxy/middleware/bulk/, and its archive parser."""

import bz2
import gzip
import io
import json
import tarfile
import tracemalloc

import pytest

from objstore.core.errors import ClientDisconnected
from objstore.http.archives.tar import ArchiveError, members
from objstore.http.wsgi.environ import AUTHORIZE_OVERRIDE, BEGAN_S
from objstore.http.wsgi.response import Response
from objstore.proxy.middleware.bulk.filter import Bulk, BulkSettings
from objstore.proxy.middleware.bulk.report import BulkReport
from tests.support.clock import SimClock
from tests.support.pipeline import send
from tests.support.wsgi import MemoryBody

FILE_BYTES = 1000


class Lines(MemoryBody):
    def readline(self, limit=-1):
        return self._file.readline(limit)


class Store:
    """Containers and objects in a dict; `answers` are statuses by path that win over what is there."""

    def __init__(self, *names, answers=None):
        self.names = {f"/v1/a/{name}": b"" for name in names}
        self.headers = {}
        self.answers = answers or {}
        self.order = []

    def __call__(self, environ, start_response):
        method, path = environ["REQUEST_METHOD"], environ["PATH_INFO"]
        assert AUTHORIZE_OVERRIDE not in environ
        self.order.append((method, path))
        status = self.answers.get(path)
        if status is None:
            status = getattr(self, f"_{method.lower()}")(path, environ)
        return Response(status, {}, b"")(environ, start_response)

    def _head(self, path, environ):
        return 204 if path in self.names else 404

    def _delete(self, path, environ):
        if any(name.startswith(f"{path}/") for name in self.names):
            return 409
        return 204 if self.names.pop(path, None) is not None else 404

    def _put(self, path, environ):
        try:
            self.names[path] = environ["wsgi.input"].read()
        except ClientDisconnected:
            return 499
        self.headers[path] = {
            key: value for key, value in environ.items() if key.startswith(("HTTP_X_OB", "HTTP_X_DEL", "CONTENT_T"))
        }
        return 201


def bulk(store, **pairs):
    settings, problems = BulkSettings.from_pairs(pairs)
    assert not problems
    return Bulk(store, settings, FILE_BYTES)


def delete(store, *lines, path="/v1/a", method="POST", accept="application/json", **pairs):
    body = b"\n".join(line if isinstance(line, bytes) else line.encode() for line in lines)
    return _report(store, method, path, "bulk-delete", body, accept, pairs)


def extract(store, archive, path="/v1/a", query="extract-archive=tar", accept="application/json", headers=(), **pairs):
    return _report(store, "PUT", path, query, archive, accept, pairs, dict(headers))


def _report(store, method, path, query, body, accept, pairs, headers=None):
    reply = send(
        bulk(store, **pairs),
        method,
        path,
        query=query,
        headers={"Accept": accept, **(headers or {})},
        **{"wsgi.input": Lines(body), "CONTENT_LENGTH": str(len(body))},
    )
    if accept != "application/json":
        return reply
    assert reply.status == 200 and reply.headers["content-type"] == "application/json"
    return json.loads(reply.body)


def test_objects_and_containers_are_deleted():
    store = Store("c", "c/o 1", "c/\xc3\xa9", "d")
    found = delete(store, "/c/o%201", "c/%C3%A9", "/d", "/d/missing", "", "c")
    assert found == {
        "Number Deleted": 4,
        "Number Not Found": 1,
        "Response Status": "200 OK",
        "Response Body": "",
        "Errors": [],
    }
    assert not store.names


def test_a_container_waits_for_its_objects():
    names = [f"c/{number}" for number in range(20)]
    store = Store("c", *names)
    assert delete(store, *names, "c", delete_concurrency="10")["Number Deleted"] == 21
    assert store.order[-1] == ("DELETE", "/v1/a/c")


@pytest.mark.parametrize("path", ["/v1/a", "/v1/a/c"])
@pytest.mark.parametrize("method", ["POST", "DELETE"])
def test_the_url_may_be_that_of_the_account_or_of_a_container(path, method):
    assert delete(Store("c", "c/o"), "c/o", path=path, method=method)["Number Deleted"] == 1


@pytest.mark.parametrize(
    ("answers", "status", "errors"),
    [
        ({"/v1/a/c/1": 403}, "400 Bad Request", [["c/1", "403 Forbidden"]]),
        ({"/v1/a/c/1": 503}, "502 Bad Gateway", [["c/1", "503 Service Unavailable"]]),
        (
            {"/v1/a/c/1": 503, "/v1/a/c/2": 403},
            "400 Bad Request",
            [["c/1", "503 Service Unavailable"], ["c/2", "403 Forbidden"]],
        ),
    ],
)
def test_what_cannot_be_deleted_is_reported_and_the_rest_goes_on(answers, status, errors):
    found = delete(Store("c/1", "c/2", "c/3", answers=answers), "c/1", "c/2", "c/3")
    assert found["Response Status"] == status and sorted(found["Errors"]) == errors
    assert found["Number Deleted"] == 3 - len(errors)


@pytest.mark.parametrize(
    ("lines", "error"),
    [
        (["c/%ff"], ["c/%ff", "412 Precondition Failed"]),
        (["/"], ["/", "403 Forbidden"]),
    ],
)
def test_lines_that_are_no_names(lines, error):
    found = delete(Store("c/1"), *lines, "c/1")
    assert found["Errors"] == [error] and found["Number Deleted"] == 1


def test_every_part_knows_when_the_whole_began():
    """So that a token which ends meanwhile ends no request."""
    times, clock = [], SimClock()

    def part(environ, start_response):
        times.append(environ[BEGAN_S])
        clock.advance(100)
        return Response(204)(environ, start_response)

    app = Bulk(part, BulkSettings.from_pairs({})[0], FILE_BYTES, clock.monotonic)
    send(app, "POST", "/v1/a", query="bulk-delete", **{"wsgi.input": Lines(b"/c/1\n/c/2\n"), "CONTENT_LENGTH": "10"})
    assert times == [SimClock().monotonic()] * 2


def test_nothing_to_delete_is_an_error():
    assert delete(Store(), "", "")["Response Body"] == "Invalid bulk delete."


def test_too_many_names():
    found = delete(Store("c/1", "c/2", "c/3"), "c/1", "c/2", "c/3", max_deletes_per_request="2")
    assert (
        found["Response Status"].startswith("413") and found["Response Body"] == "Maximum Bulk Deletes: 2 per request"
    )
    assert found["Number Deleted"] == 0, "a list that is too long deletes nothing"


def test_a_line_that_no_name_can_be():
    store = Store("c/1")
    found = delete(store, "c/1", "c/" + "x" * 4000)
    assert found["Response Status"].startswith("400") and found["Response Body"] == "Invalid File Name"
    assert not store.order


@pytest.mark.parametrize("encoding, newline", [("utf-8-sig", "\n"), ("utf-8-sig", "\r\n"), ("utf-8", "\r\n")])
def test_a_list_from_windows_deletes_all_that_it_names(encoding, newline):
    store = Store("c", "c/\xc3\xbc", "c/b")
    found = delete(store, newline.join(["/c/ü", "/c/b", ""]).encode(encoding))
    assert (found["Number Deleted"], found["Number Not Found"], list(store.names)) == (2, 0, ["/v1/a/c"])


NO_LISTS = {
    "UTF-16": ("/c/a\n/c/b\n".encode("utf-16"), "save the list as UTF-8"),
    "UTF-16 without a mark": ("/c/a\n/c/b\n".encode("utf-16-le"), "save the list as UTF-8"),
    "old Mac line ends": (b"/c/a\r/c/b\r", "a line contains a carriage return"),
    "a long one of those": (b"/c/a\r" * 1000, "a line contains a carriage return"),
    "in a later line": (b"/c/a\n/c/b\r/c/a\n", "a line contains a carriage return"),
}


@pytest.mark.parametrize("body, why", NO_LISTS.values(), ids=NO_LISTS)
def test_a_list_that_could_be_misread_deletes_nothing_and_says_why(body, why):
    store = Store("c", "c/a", "c/b")
    found = delete(store, body)
    assert found["Response Status"] == "400 Bad Request" and why in found["Response Body"]
    assert len(store.names) == 3


def test_too_many_failures():
    store = Store(answers={f"/v1/a/c/{number}": 403 for number in range(9)})
    found = delete(store, *(f"c/{number}" for number in range(9)), max_failed_deletes="3", delete_concurrency="1")
    assert found["Response Body"] == "Max delete failures exceeded" and len(store.order) == 3


def test_text_and_xml():
    reply = delete(Store("c/<&"), "c/<&", "c/missing", accept="text/plain")
    assert reply.body == b"Number Deleted: 1\nNumber Not Found: 1\nResponse Body: \nResponse Status: 200 OK\nErrors:\n"
    reply = delete(Store(answers={"/v1/a/c/<&": 403}), "c/<&", accept="application/xml")
    assert b"<response_status>400 Bad Request</response_status>" in reply.body
    assert b"<name>c/%3C%26</name><status>403 Forbidden</status>" in reply.body


def test_every_name_of_an_xml_report_is_escaped():
    report = BulkReport("delete")
    report.errors.append(("a<b", "400 <x>"))
    assert b"<name>a&lt;b</name><status>400 &lt;x&gt;</status>" in report.render("application/xml")


@pytest.mark.parametrize(
    ("accept", "length", "status"),
    [("image/png", "1", "406 Not Acceptable"), ("application/json", "", "411 Length Required")],
)
def test_requests_that_never_begin(accept, length, status):
    store = Store()
    headers = {"Accept": accept, "Content-Length": length}
    reply = send(bulk(store), "POST", "/v1/a", query="bulk-delete", headers=headers)
    assert reply.status == 200 and status in reply.body.decode() and not store.order


@pytest.mark.parametrize(
    ("method", "query"),
    [("GET", "bulk-delete"), ("PUT", "bulk-delete"), ("POST", "extract-archive=tar"), ("PUT", "x=1")],
)
def test_other_requests_pass(method, query):
    store = Store("c", answers={"/v1/a/c": 299})
    assert send(bulk(store), method, "/v1/a/c", query=query).status == 299


# Archives


def tar(*files, mode="w", format_=tarfile.PAX_FORMAT):
    """files: (name, content) or (name, content, pax headers), or a TarInfo."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode=mode, format=format_) as archive:
        for file in files:
            if isinstance(file, tarfile.TarInfo):
                archive.addfile(file)
                continue
            info = tarfile.TarInfo(file[0])
            info.size = len(file[1])
            info.pax_headers = file[2] if len(file) > 2 else {}
            archive.addfile(info, io.BytesIO(file[1]))
    return buffer.getvalue()


@pytest.mark.parametrize(
    ("mode", "format_"), [("w", "tar"), ("w:gz", "tar.gz"), ("w:bz2", "tar.bz2"), ("w:gz", ".tar.gz")]
)
def test_files_become_objects(mode, format_):
    store = Store()
    archive = tar(("c/one", b"1"), ("./c/d/two", b"22"), ("/e/\u00e9", b""), mode=mode)
    found = extract(store, archive, query=f"extract-archive={format_}")
    assert found == {
        "Number Files Created": 3,
        "Response Status": "201 Created",
        "Response Body": "",
        "Errors": [],
    }
    assert store.names == {
        "/v1/a/c": b"",
        "/v1/a/c/one": b"1",
        "/v1/a/c/d/two": b"22",
        "/v1/a/e": b"",
        "/v1/a/e/\xc3\xa9": b"",
    }


@pytest.mark.parametrize(
    ("path", "name"), [("/v1/a/c", "/v1/a/c/x/y"), ("/v1/a/c/p", "/v1/a/c/p/x/y"), ("/v1/a/c/p/q/", "/v1/a/c/p/q/x/y")]
)
def test_the_url_may_say_where_they_go(path, name):
    store = Store("c")
    assert extract(store, tar(("x/y", b"1")), path=path)["Number Files Created"] == 1
    assert name in store.names


def test_only_regular_files_count():
    link, directory = tarfile.TarInfo("c/link"), tarfile.TarInfo("c/dir")
    link.type, link.linkname, directory.type = tarfile.SYMTYPE, "/etc/passwd", tarfile.DIRTYPE
    store = Store()
    assert extract(store, tar(link, directory, ("c/file", b"")))["Number Files Created"] == 1
    assert extract(Store(), tar(link))["Response Body"] == "Invalid Tar File: No Valid Files"


@pytest.mark.parametrize("name", ["c/../d/o", "../d/o", "c/.."])
def test_rustfs_an_entry_does_not_climb_out_of_its_container(name):
    store = Store("c", "d")
    found = extract(store, tar((name, b"1"), ("c/good", b"")))
    assert found["Number Files Created"] == 1 and len(found["Errors"]) == 1
    assert set(store.names) == {"/v1/a/c", "/v1/a/d", "/v1/a/c/good"}


@pytest.mark.parametrize("name", ["file", "c/"])
def test_a_file_outside_of_every_container_is_left_out(name):
    store = Store()
    assert extract(store, tar((name, b"1"), ("d/good", b"")))["Number Files Created"] == 1
    assert set(store.names) == {"/v1/a/d", "/v1/a/d/good"}


def test_the_headers_of_the_request_hold_for_every_file():
    store = Store("c")
    headers = {"X-Object-Meta-A": "b", "X-Delete-After": "60", "Content-Type": "q/q"}
    extract(store, tar(("c/o", b"", {"SCHILY.xattr.user.meta.a": "own"}), ("c/p", b"")), headers=headers)
    assert store.headers["/v1/a/c/o"]["HTTP_X_OBJECT_META_A"] == "own"
    assert store.headers["/v1/a/c/p"] == {"HTTP_X_OBJECT_META_A": "b", "HTTP_X_DELETE_AFTER": "60"}


def test_attributes_become_headers():
    attributes = {
        "SCHILY.xattr.user.mime_type": "a/b",
        "SCHILY.xattr.user.meta.color": "r\u00f6t",
        "LIBARCHIVE.xattr.user.meta.size": "big",
        "LIBARCHIVE.xattr.user.mime_type": "not/this",
        "SCHILY.xattr.user.meta.evil": "x\r\ny: z",
        "SCHILY.xattr.security.selinux": "no",
    }
    store = Store()
    extract(store, tar(("c/o", b"", attributes)))
    assert store.headers["/v1/a/c/o"] == {
        "CONTENT_TYPE": "a/b",
        "HTTP_X_OBJECT_META_COLOR": "r\xc3\xb6t",
        "HTTP_X_OBJECT_META_SIZE": "big",
    }


def test_a_file_that_fails_is_reported_and_the_rest_goes_on():
    store = Store("c", answers={"/v1/a/c/1": 413})
    found = extract(store, tar(("c/1", b"x" * 900), ("c/2", b"y"), ("c/big", b"z" * (FILE_BYTES + 1))))
    assert found["Number Files Created"] == 1 and found["Response Status"] == "400 Bad Request"
    assert found["Errors"] == [["c/1", "413 Request Entity Too Large"], ["c/big", "413 Request Entity Too Large"]]


def test_of_two_files_with_one_name_the_later_wins_and_errors_keep_their_order():
    store = Store("c", answers={f"/v1/a/c/{number}": 503 for number in range(0, 20, 3)})
    found = extract(
        store, tar(*[(f"c/{number}", b"x") for number in range(20)], ("c/1", b"early"), ("c/1", b"late")),
        max_failed_extractions="100",
    )  # fmt: skip
    assert [name for name, _ in found["Errors"]] == [f"c/{number}" for number in range(0, 20, 3)]
    assert store.names["/v1/a/c/1"] == b"late" and found["Number Files Created"] == 15


def test_files_under_way_when_an_archive_breaks_off_are_counted():
    store = Store("c")
    whole = tar(("c/1", b"x"), ("c/2", b"y"), ("c/3", b"z" * 5000))
    found = extract(store, whole[: len(whole) - 14000])
    assert found["Response Status"] == "400 Bad Request"
    assert found["Number Files Created"] == len([path for path in store.names if path.startswith("/v1/a/c/")]) == 2


def test_an_archive_of_somebody_unknown_ends_at_once():
    store = Store(answers={"/v1/a/c": 401})
    found = extract(store, tar(("c/1", b""), ("c/2", b"")))
    assert found["Response Status"] == "401 Unauthorized" and len(store.order) == 1


def test_a_user_who_may_write_but_not_list_extracts_an_archive_without_errors():
    found = extract(Store(answers={"/v1/a/c": 403, "/v1/a/c/2": 403}), tar(("c/1", b"")))
    assert (found["Response Status"], found["Errors"]) == ("201 Created", [])
    found = extract(Store(answers={"/v1/a/c": 403, "/v1/a/c/2": 403}), tar(("c/1", b""), ("c/2", b"")))
    assert (found["Response Status"], [name for name, _ in found["Errors"]]) == ("400 Bad Request", ["/v1/a/c", "c/2"])


def test_too_many_containers_and_too_many_failures():
    found = extract(Store(), tar(("c/1", b""), ("d/1", b""), ("e/1", b"")), max_containers_per_extraction="2")
    assert "More than 2 containers" in found["Response Body"] and found["Number Files Created"] == 2
    found = extract(Store(), tar(*[("x/..", b"")] * 9), max_failed_extractions="3")
    assert found["Response Body"] == "Max failures exceeded." and len(found["Errors"]) == 3


@pytest.mark.parametrize(
    ("archive", "format_"),
    [
        (b"", "tar"),
        (b"no tar" * 200, "tar"),
        (b"no gzip", "tar.gz"),
        (tar(("c/o", b"x" * 900), mode="w:gz")[:-20], "tar.gz"),
        (tar(("c/o", b"x" * 900))[:700], "tar"),
        (tar(("c/o", b""))[:100], "tar"),
    ],
)
def test_what_is_no_whole_archive(archive, format_):
    store = Store("c")
    found = extract(store, archive, query=f"extract-archive={format_}")
    assert found["Response Status"] == "400 Bad Request" and found["Response Body"].startswith("Invalid Tar File")
    assert set(store.names) == {"/v1/a/c"}, "half a file is no object"


PACKERS = {"tar": bytes, "tar.gz": gzip.compress, "tar.bz2": bz2.compress}


@pytest.mark.parametrize("format_", PACKERS)
def test_archives_one_after_the_other_are_read_to_the_last(format_):
    """`cat a.tgz b.tgz`: tar itself would stop behind the first."""
    store, pack = Store("c"), PACKERS[format_]
    first = tar(("c/1", b"one"), ("c/2", b"early"))
    second = tar(("c/2", b"late"), ("c/3", b""))
    found = extract(store, pack(first) + pack(second), query=f"extract-archive={format_}")
    assert (found["Number Files Created"], found["Response Status"]) == (4, "201 Created")
    assert {name: store.names[f"/v1/a/c/{name}"] for name in "123"} == {"1": b"one", "2": b"late", "3": b""}


@pytest.mark.parametrize("format_", ["tar.gz", "tar.bz2"])
def test_an_archive_may_be_packed_in_several_parts(format_):
    """As bgzip and pbzip2 do, which cut anywhere."""
    store, pack, whole = Store("c"), PACKERS[format_], tar(("c/1", b"x" * 900), ("c/2", b"y"))
    found = extract(store, b"".join(pack(whole[start : start + 700]) for start in range(0, len(whole), 700)),
                    query=f"extract-archive={format_}")  # fmt: skip
    assert (found["Number Files Created"], found["Response Status"]) == (2, "201 Created")
    assert store.names["/v1/a/c/1"] == b"x" * 900


def test_headers_for_all_of_an_archive_end_with_it():
    buffer = io.BytesIO()
    attributes = {"SCHILY.xattr.user.mime_type": "a/b"}
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT, pax_headers=attributes) as archive:
        archive.addfile(tarfile.TarInfo("c/1"))
    store = Store()
    assert extract(store, buffer.getvalue() + tar(("c/2", b"")))["Number Files Created"] == 2
    assert [store.headers[f"/v1/a/c/{name}"].get("CONTENT_TYPE") for name in "12"] == ["a/b", None]


@pytest.mark.parametrize(
    ("broken", "format_"),
    [
        (tar(("c/1", b"x")) + b"no archive" * 100, "tar"),
        (tar(("c/1", b"x")) + tar(("c/2", b"y" * 900))[:700], "tar"),
        (tar(("c/1", b"x"))[:1024] + b"x" * 512 + tar(("c/2", b"y")), "tar"),
        (tar(("c/1", b"x"))[:1024] + tar(("c/2", b"y"))[:300], "tar"),
        (tar(("c/1", b"x"), mode="w:gz") + tar(("c/2", b"y" * 900), mode="w:gz")[:60], "tar.gz"),
        (tar(("c/1", b"x"), mode="w:bz2") + b"BZh9 damaged", "tar.bz2"),
    ],
    ids=["rest", "half an archive", "a damaged header", "half a header", "half a gzip part", "a damaged bzip2 part"],
)
def test_what_was_not_read_is_not_passed_over(broken, format_):
    found = extract(Store("c"), broken, query=f"extract-archive={format_}")
    assert found["Number Files Created"] == 1
    assert found["Response Status"] == "400 Bad Request" and found["Response Body"].startswith("Invalid Tar File: ")


@pytest.mark.parametrize("format_", ["zip", "", "tar.xz"])
def test_other_formats_are_refused(format_):
    reply = send(bulk(Store()), "PUT", "/v1/a", query=f"extract-archive={format_}", body=b"x")
    assert reply.status == 400 and b"tar.bz2" in reply.body


def test_a_description_of_a_gigabyte_is_not_read():
    info = tarfile.TarInfo("c/o")
    header = bytearray(info.tobuf(tarfile.PAX_FORMAT))
    header[156:157] = tarfile.XHDTYPE
    header[124:136] = b"%011o\0" % (1 << 30)
    header[148:156] = b"        "
    header[148:156] = b"%06o\0 " % sum(header)
    archive = io.BytesIO(bytes(header) + b"x" * (4 << 20))
    with pytest.raises(ArchiveError, match="description"):
        next(members(archive, "tar"))
    assert archive.tell() < 2 << 20


def test_a_file_with_thousands_of_descriptions_is_a_bad_archive():
    name = tarfile.TarInfo("././@LongLink")
    name.type = tarfile.GNUTYPE_LONGNAME
    with pytest.raises(ArchiveError):
        next(members(io.BytesIO(name.tobuf(tarfile.GNU_FORMAT) * 2000), "tar"))


def extension(kind, data):
    info = tarfile.TarInfo("extension")
    info.type, info.size = kind, len(data)
    return info.tobuf(tarfile.GNU_FORMAT) + data + bytes(-len(data) % tarfile.BLOCKSIZE)


@pytest.mark.parametrize(
    "first",
    [b"", extension(tarfile.GNUTYPE_LONGNAME, b"c/long\0"), extension(tarfile.XHDTYPE, b"6 a=b\n")],
    ids=["alone", "after a long name", "after a pax header"],
)
def test_every_pax_header_of_a_member_is_checked_once(first):
    def archive(record_count):
        return io.BytesIO(first + extension(tarfile.XHDTYPE, b"6 c=d\n" * record_count) + tar(("c/o", b"x")))

    assert [b"".join(member.pieces(10)) for member in members(archive(1000), "tar")] == [b"x"]
    with pytest.raises(ArchiveError, match="more than 1024 pax records"):
        next(members(archive(1025), "tar"))


@pytest.mark.long
def test_memory_stays_flat_over_many_members():
    archive = io.BytesIO(tar(*((f"c/{number}", b"") for number in range(5000))))
    tracemalloc.start()
    try:
        count = sum(1 for _ in members(archive, "tar"))
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert count == 5000 and peak < 1 << 20


def test_a_client_that_leaves_is_no_bad_archive():
    class Leaving(Lines):
        def read(self, size=-1):
            piece = super().read(size)
            if size != 0 and not piece:
                raise ClientDisconnected("gone")
            return piece

    archive = tar(("c/o", b"x" * 900))[:700]
    reply = send(
        bulk(Store("c")),
        "PUT",
        "/v1/a",
        query="extract-archive=tar",
        headers={"Accept": "application/json"},
        **{"wsgi.input": Leaving(archive), "CONTENT_LENGTH": "9000"},
    )
    assert json.loads(reply.body)["Response Status"].startswith("499")

"""Tags obey AWS's limits, and every valid tag round-trips unchanged."""

import pytest

from objstore.core.object_tags import TAGS_HEADER
from objstore.http.wsgi.response import Response
from objstore.proxy.s3 import routes
from objstore.proxy.s3.protocol import tags
from objstore.proxy.s3.protocol.errors import S3Error
from tests.support.pipeline import RecordingApp
from tests.support.s3_calls import STRANGER, make_call

LONG = {f"{number}" + "k" * 126: "=" * 256 for number in range(10, 60)}
OBJECT_META = {
    "etag": "0" * 32,
    "x-object-meta-colour": "blue",
    "content-encoding": "gzip",
    "x-delete-at": "9999999999",
}


def tagging(**values):
    return tags.render_tags(values)


def xml(*pairs):
    inner = "".join(f"<Tag><Key>{key}</Key><Value>{value}</Value></Tag>" for key, value in pairs)
    return f"<Tagging><TagSet>{inner}</TagSet></Tagging>".encode()


def code_of(work):
    with pytest.raises(S3Error) as caught:
        work()
    return caught.value.code


@pytest.mark.parametrize(
    "wanted",
    [{}, {"a": ""}, {"a b": "c+d=e/f:g@h.i_j-k"}, {"größe": "二"}, dict(list(LONG.items())[:10])],
    ids=["none", "no value", "all signs", "other alphabets", "as long as can be"],
)
def test_what_is_stored_is_read(wanted):
    assert tags.load(tags.stored(wanted)) == wanted == tags.of_text(tags.text(wanted))
    assert tags.number(tags.stored(wanted)) == len(wanted)
    assert tags.of_document(tags.render_tags(wanted), 50) == wanted


def test_a_long_set_is_in_several_headers_that_any_server_takes():
    headers = tags.stored(LONG)
    assert tags.load(headers) == LONG
    assert len(headers) > 1 and all(len(value) < 8000 for value in headers.values())


def test_a_shorter_set_leaves_nothing_of_the_longer_one():
    headers = tags.stored(LONG)
    assert tags.load(headers | tags.stored({"a": "b"}, headers)) == {"a": "b"}


@pytest.mark.parametrize(
    ("body", "code"),
    [
        (xml(*[(str(number), "") for number in range(11)]), "InvalidTag"),
        (xml(("a", "1"), ("a", "2")), "InvalidTag"),
        (xml(("k" * 129, "")), "InvalidTag"),
        (xml(("k", "v" * 257)), "InvalidTag"),
        (xml(("", "v")), "InvalidTag"),
        (xml(("a;b", "v")), "InvalidTag"),
        (xml(("aws:mine", "v")), "InvalidTag"),
        (b"<Tagging/>", "MalformedXML"),
        (b"<Tagging><TagSet><Tag><Key>a</Key></Tag></TagSet></Tagging>", "MalformedXML"),
        (b"<Tagging><TagSet><Label/></TagSet></Tagging>", "MalformedXML"),
        (b"", "MalformedXML"),
    ],
    ids="eleven twice long-key long-value no-key sign aws no-set no-value other-element empty".split(),
)
def test_what_is_no_set_of_an_object_is_refused(body, code):
    assert code_of(lambda: tags.of_document(body, tags.OBJECT_TAGS_MAX)) == code


def test_a_header_is_written_like_the_query_of_a_url():
    assert tags.of_header("foo=bar&bar&a%20b=%C3%A9+1") == {"a b": "é 1", "bar": "", "foo": "bar"}


@pytest.mark.parametrize(
    ("text", "code"), [("a=%ff", "InvalidArgument"), ("a=1&a=2", "InvalidTag"), ("a=%0a", "InvalidTag")], ids=str
)
def test_a_header_that_is_no_set_is_refused(text, code):
    assert code_of(lambda: tags.of_header(text)) == code


# Operations


def run(method, app, body=b"", *, key="a.txt", **options):
    call = make_call(method, key=key, query={"tagging": ""}, body=body, app=app, **options)
    return routes.operation_of(method, call.target, call.query)(call)


def stored_object(environ):
    return Response(202 if environ["REQUEST_METHOD"] == "POST" else 200, dict(OBJECT_META))


def test_tags_change_and_everything_else_of_the_object_stays():
    app = RecordingApp(stored_object)
    assert run("PUT", app, tagging(project="moon")).status == 200
    assert app.last["REQUEST_METHOD"] == "POST"
    assert app.last["HTTP_X_OBJECT_TRANSIENT_SYSMETA_S3_TAGS"] == "project=moon"
    assert app.last["HTTP_X_OBJECT_META_COLOUR"] == "blue"
    assert app.last["HTTP_CONTENT_ENCODING"] == "gzip" and app.last["HTTP_X_DELETE_AT"] == "9999999999"


def test_deleting_them_does_the_same_without_tags():
    app = RecordingApp(stored_object)
    assert run("DELETE", app).status == 204
    assert app.last["HTTP_X_OBJECT_META_COLOUR"] == "blue"
    assert not any("TAGS" in key for key in app.last)


def test_an_upload_brings_its_tags_and_an_answer_counts_them():
    app = RecordingApp(Response(201, {"etag": "0" * 32}))
    call = make_call("PUT", key="a.txt", headers={"x-amz-tagging": "foo=bar&bar"}, app=app, body=b"x")
    assert routes.operation_of("PUT", call.target, call.query)(call).status == 200
    assert app.last["HTTP_X_OBJECT_TRANSIENT_SYSMETA_S3_TAGS"] == "bar=&foo=bar"
    answer = Response(200, {"etag": "0" * 32, TAGS_HEADER: "bar=&foo=bar"})
    call = make_call("HEAD", key="a.txt", app=RecordingApp(answer))
    assert routes.operation_of("HEAD", call.target, call.query)(call).headers["x-amz-tagging-count"] == "2"


def test_an_upload_with_a_tag_that_cannot_be_stores_nothing():
    app = RecordingApp()
    call = make_call("PUT", key="a.txt", headers={"x-amz-tagging": "a=1&a=2"}, app=app, body=b"x")
    assert code_of(lambda: routes.operation_of("PUT", call.target, call.query)(call)) == "InvalidTag"
    assert not app.seen


@pytest.mark.parametrize(
    ("headers", "stored"),
    [
        ({}, "a=b"),
        ({"x-amz-tagging": "c=d"}, "a=b"),
        ({"x-amz-metadata-directive": "REPLACE"}, "a=b"),
        ({"x-amz-tagging-directive": "REPLACE", "x-amz-tagging": "c=d"}, "c=d"),
        ({"x-amz-tagging-directive": "REPLACE"}, ""),
    ],
    ids="default without-directive other-metadata replaced none".split(),
)
def test_a_copy_has_the_tags_of_its_source_or_others(headers, stored):
    answers = {
        "HEAD": {"etag": "0" * 32, TAGS_HEADER: "a=b"},
        "PUT": {"last-modified": "Thu, 01 Jan 2026 00:00:00 GMT"},
    }
    app = RecordingApp(lambda environ: Response(200, dict(answers[environ["REQUEST_METHOD"]])))
    call = make_call("PUT", key="b.txt", headers={"x-amz-copy-source": "holidays/a.txt", **headers}, app=app)
    call.environ["CONTENT_LENGTH"] = "0"
    assert routes.operation_of("PUT", call.target, call.query)(call).status == 200
    assert app.last["HTTP_X_OBJECT_TRANSIENT_SYSMETA_S3_TAGS"] == stored


def test_tags_of_a_bucket():
    assert code_of(lambda: run("GET", RecordingApp(), key=None)) == "NoSuchTagSet"
    app = RecordingApp(Response(204))
    assert run("PUT", app, tags.render_tags(LONG), key=None).status == 200
    prefix = "HTTP_X_CONTAINER_SYSMETA_"
    stored = {key[len(prefix) :].lower().replace("_", "-"): app.last[key] for key in app.last if key.startswith(prefix)}
    assert run("GET", RecordingApp(), key=None, sysmeta=stored).body == tags.render_tags(LONG)
    assert run("DELETE", app, key=None, sysmeta=stored).status == 204
    assert {app.last[key] for key in app.last if key.startswith(prefix)} == {""}


@pytest.mark.parametrize("method", ["GET", "PUT", "DELETE"])
def test_who_may_not_ask_for_the_tags_of_a_bucket_changes_none(method):
    app = RecordingApp(Response(403))
    assert code_of(lambda: run(method, app, tagging(a="b"), key=None, user=STRANGER)) == "AccessDenied"
    assert [environ["REQUEST_METHOD"] for environ in app.seen] == ["HEAD"]

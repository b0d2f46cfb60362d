"""objstore/proxy/s3/protocol/documents.py: XML written from values, and read from clients."""

from xml.etree import ElementTree

import pytest

from objstore.http.s3_documents import document, text_in
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error
from tests.support import bounds

BOMB = b'<!DOCTYPE D [<!ENTITY a "aaaaaaaaaa"><!ENTITY b "&a;&a;&a;&a;">]><Delete>&b;</Delete>'
FILE = b'<!DOCTYPE D [<!ENTITY a SYSTEM "file:///etc/hostname">]><Delete><Key>&a;</Key></Delete>'


def test_text_stays_text():
    for text in ("<b>&amp;", "\"'", "a\rb\nc\td", "é\U0001f600", "]]>"):
        assert ElementTree.fromstring(document("Root", [("Key", text)])).findtext("*") == text


def test_what_xml_cannot_hold_does_not_break_a_document():
    assert ElementTree.fromstring(document("Root", [("Key", "a\x01b\ud800")])).findtext("*") == "a\ufffdb\ufffd"


def test_values_and_attributes():
    body = document("Root", [("A", True), ("B", 7), ('C xsi:type="x"', [("D", "")])], namespace="")
    assert body.endswith(b'<Root><A>true</A><B>7</B><C xsi:type="x"><D></D></C></Root>')


@pytest.mark.parametrize("body", [BOMB, FILE, b"", b"<Delete>", b"nothing", b"<Other/>", b"\xff\xfe", b"<a>\x00</a>"])
def test_no_document_of_the_operation(body):
    with pytest.raises(S3Error) as caught:
        parsed(body, "Delete")
    assert caught.value.code == "MalformedXML"


@pytest.mark.parametrize("namespace", ["", ' xmlns="http://s3.amazonaws.com/doc/2006-03-01/"', ' xmlns="urn:other"'])
def test_namespaces_do_not_matter(namespace):
    root = parsed(f"<Delete{namespace}><Quiet> a </Quiet></Delete>".encode(), "Delete")
    assert (text_in(root, "Quiet"), text_in(root, "Other")) == ("a", None)


def test_prefixes_do_not_matter():
    root = parsed(b'<s:Delete xmlns:s="urn:s"><s:Quiet>a</s:Quiet></s:Delete>', "Delete")
    assert text_in(root, "Quiet") == "a"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16", "iso-8859-1"])
def test_text_survives_the_slices_in_which_a_document_is_read(encoding):
    keys = [f"{number}-\u00e9&" * 100 for number in range(100)]
    text = "".join(f"<Key>{key.replace('&', '&amp;')}</Key>" for key in keys)
    body = f'<?xml version="1.0" encoding="{encoding}"?><D>{text}</D>'.encode(encoding)
    assert [each.text for each in parsed(body, "D")] == keys


@pytest.mark.parametrize(
    ("make", "allowed", "refused", "message"),
    [
        (lambda count: "<a>" * count + "</a>" * count, 31, 32, "levels deep"),
        (lambda count: f"<a>{'x' * count}</a>", 4096, 4097, "text of an element"),
        (lambda count: f"<{'a' * count}/>", 4096, 4097, "name of an element"),
        (lambda count: f"<!--{'x' * count}-->", 16_000, 100_000, "tag or comment"),
        (lambda count: f"<a b='{'x' * count}'/>", 16_000, 100_000, "tag or comment"),
    ],
)
def test_a_document_over_a_limit_is_refused_with_the_limit(make, allowed, refused, message):
    assert parsed(f"<D>{make(allowed)}</D>".encode(), "D").tag == "D"
    with pytest.raises(S3Error, match=message):
        parsed(f"<D>{make(refused)}</D>".encode(), "D")


def test_the_largest_document_is_read_and_no_larger_one():
    part = "<Part><PartNumber>1</PartNumber><ETag>a</ETag>{}</Part>".format("<ChecksumCRC32>a</ChecksumCRC32>" * 5)
    assert len(parsed(f"<D>{part * 10_000}</D>".encode(), "D")) == 10_000
    with bounds.a_second(), pytest.raises(S3Error, match="more than 125000 elements"):
        parsed(f"<D>{'<a/>' * 1_000_000}</D>".encode(), "D")

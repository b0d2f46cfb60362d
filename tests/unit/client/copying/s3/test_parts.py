"""The parts of a multipart object, from what a source shows of them."""

import pytest

from objstore.client.copying.s3.parts import own_layout, probed_layout, stated_layout

M = 5 << 20


def attributes(*sizes, root="getObjectAttributesResponse"):
    parts = "".join(f"<Part><Size>{size}</Size></Part>" for size in sizes)
    return f"<{root}><ObjectParts>{parts}</ObjectParts></{root}>".encode()


def sizes_in(layout):
    return layout and ([len(part) for part in layout.parts], layout.is_exact)


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        (attributes(M, M + 1, 0), ([M, M + 1, 0], True)),
        (attributes(M, M, 1, root="GetObjectAttributesResponse"), ([M, M, 1], True)),
        (attributes(M, M + 1), None),
        (attributes(M + 32, M + 32, 33), None),
        (attributes(1, M, M), None),
        (attributes(M, M + 2, -1), None),
        (attributes(M, M, "x"), None),
        (b"", None),
    ],
)
def test_stated_parts_must_add_up_and_be_acceptable(body, expected):
    assert sizes_in(stated_layout(body, 3, 2 * M + 1)) == expected


@pytest.mark.parametrize(
    ("sizes", "readable", "expected"),
    [
        ([M, M + 1, 3], {1, 2, 3}, ([M, M + 1, 3], True)),
        ([M, M + 1, 0], {1, 2}, ([M, M + 1, 0], True)),
        ([M, M + 1, 3], {1, 3}, ([M, M + 1, 3], False)),
        ([M, M, M, 1], {1}, ([M, M, M, 1], False)),
        ([M, M, 0], {1}, ([M, M, 0], False)),
        ([M, M + 9, 1], {1}, ([M, M, 10], False)),
        ([1, 1, 1], {1, 2, 3}, None),
        ([M, M, 1], set(), None),
    ],
)
def test_a_part_that_no_number_reads_is_guessed_and_marked_as_such(sizes, readable, expected):
    def head(number):
        start = sum(sizes[: number - 1])
        return {"content-range": f"bytes {start}-{start + sizes[number - 1] - 1}/9"} if number in readable else None

    assert sizes_in(probed_layout(head, len(sizes), sum(sizes))) == expected


@pytest.mark.parametrize("size", [0, 1, 64 << 20, (5 << 40) + 1])
def test_own_parts_cover_the_object_within_the_limit(size):
    parts = own_layout(size).parts
    assert sum(map(len, parts)) == size and 1 <= len(parts) <= 10_000

"""The console's QR codes, decoded by an independent program."""

import subprocess

import pytest

from tests.support.cluster import until
from tests.support.packages import programs

BYTES_MAX = (
    17, 32, 53, 78, 106, 134, 154, 192, 230, 271, 321, 367, 425, 458, 520, 586, 644, 718, 792, 858, 929, 1003, 1091,
    1171, 1273, 1367, 1465, 1528, 1628, 1732, 1840, 1952, 2068, 2188, 2303, 2431, 2563, 2699, 2809, 2953,
)  # fmt: skip
"""The capacity of each QR code version (ISO/IEC 18004, table 7, level L)."""
MODULES = """
const [text, done] = arguments;
const { src } = document.querySelector("script");
import(new URL("./qr_code.js", src))
    .then(({ qrCode }) => qrCode(text))
    .then((rows) => done(rows?.map((row) => row.join(""))));
"""
QUIET, SCALE = 4, 3


@pytest.fixture(scope="module")
def read(tmp_path_factory):
    """read(b"a picture"): the text of the code on it."""
    zbarimg = programs({"zbarimg": "zbar-tools"})["zbarimg"]
    file = tmp_path_factory.mktemp("codes") / "code"

    def read(picture):
        file.write_bytes(picture)
        flags = ["--quiet", "--raw", "--nodbus", "-Sdisable", "-Sqrcode.enable"]
        done = subprocess.run([zbarimg, *flags, file], capture_output=True, timeout=60)
        return done.stdout.decode().removesuffix("\n")

    return read


def picture(rows):
    """Netpbm's grey map."""
    size = SCALE * (len(rows) + 2 * QUIET)
    margin = b"\xff" * SCALE * QUIET
    lines = [margin + b"".join((b"\0" if bit == "1" else b"\xff") * SCALE for bit in row) + margin for row in rows]
    empty = b"\xff" * size * SCALE * QUIET
    return b"P5 %d %d 255\n" % (size, size) + empty + b"".join(line * SCALE for line in lines) + empty


@pytest.mark.long
def test_codes_of_every_size_are_read_as_they_were_written(person, cluster, read):
    person.opens(cluster.console_url)
    for version, most in enumerate(BYTES_MAX, 1):
        # Links have ASCII alone; of other bytes readers guess what they mean.
        text = ("http://a.example/%C3%B6?b=c&" * 200)[:most]
        rows = person.driver.execute_async_script(MODULES, text)
        assert len(rows) == 17 + 4 * version
        assert read(picture(rows)) == text
    assert person.driver.execute_async_script(MODULES, "x" * 2954) is None


@pytest.mark.long
def test_a_shared_link_can_be_read_from_the_screen(owner, ask, read):
    ask("PUT", "/c")
    ask("PUT", "/c/größe.txt", b"shared")
    owner.fits(1280, 1400, is_dark=True)
    owner.goes_to("#/in/c")
    owner.presses("größe.txt")
    owner.presses("Share")
    until(lambda: owner.runs("return document.querySelector('dialog svg[role=img]') !== null"), "there is a code")
    code = owner.driver.find_element("css selector", "dialog svg[role=img]")
    assert read(code.screenshot_as_png) == owner.runs("return document.querySelector('input[readonly]').value")
    assert owner.complaints() == []

"""Guesses the media type (Content-Type) of a file from its name, for uploads that do not specify one.

The proxy and the command line client use this module. /etc/mime.types and similar files take precedence, as in the
standard library's mimetypes. That module is not used for the lookup, because its built-in types differ between versions
of Python. It also parses names as URLs, so some names get the wrong type and "//[a.txt" raises ValueError from Python
3.13 on.
"""

from __future__ import annotations

import functools
import mimetypes
from collections.abc import Iterable
from contextlib import suppress
from os import PathLike
from pathlib import Path
from posixpath import splitext

_COMPRESSED = frozenset((".Z", ".br", ".bz2", ".gz", ".xz"))
"""These extensions do not determine the type, but the one before them does: a.tar.gz is a tar file."""
_SHORT = {
    ".svgz": ".svg.gz",
    ".taz": ".tar.gz",
    ".tbz2": ".tar.bz2",
    ".tgz": ".tar.gz",
    ".txz": ".tar.xz",
    ".tz": ".tar.gz",
}


def guess_media_type(name: str) -> str | None:
    """Returns the media type of a name, such as 'text/plain' for 'notes.txt', or None for an unknown extension."""
    return media_type_from(_system_types(), name)


def media_type_from(types: dict[str, str], name: str) -> str | None:
    """Returns the media type of a name from `types`, whose keys are extensions with their dot."""
    base, extension = splitext(name)
    if extension.lower() in _SHORT:
        base, extension = splitext(base + _SHORT[extension.lower()])
    if extension in _COMPRESSED:
        extension = splitext(base)[1]
    return types.get(extension.lower())


def known_types(files: Iterable[str | PathLike[str]]) -> dict[str, str]:
    """Returns the built-in types, overridden in order by files such as /etc/mime.types. Missing files are skipped."""
    types = _types(_BUILT_IN)
    for file in files:
        with suppress(OSError):
            types |= _types(Path(file).read_text(encoding="utf-8-sig", errors="replace"))
    return types


@functools.cache
def _system_types() -> dict[str, str]:
    return known_types(mimetypes.knownfiles)


def _types(text: str) -> dict[str, str]:
    """Parses lines that each hold a type and its extensions without dots. A # starts a comment."""
    lines = (line.partition("#")[0].split() for line in text.splitlines())
    return {f".{extension}": words[0] for words in lines for extension in words[1:]}


_BUILT_IN = """
application/dash+xml mpd
application/epub+zip epub
application/java-archive jar
application/json json
application/manifest+json webmanifest
application/msword doc dot wiz
application/n-quads nq
application/n-triples nt
application/octet-stream a bin dll exe o obj so
application/oda oda
application/pdf pdf
application/pkcs7-mime p7c
application/postscript ai eps ps
application/trig trig
application/vnd.apple.mpegurl m3u m3u8
application/vnd.ms-excel xlb xls
application/vnd.ms-fontobject eot
application/vnd.ms-powerpoint pot ppa pps ppt pwz
application/vnd.oasis.opendocument.presentation odp
application/vnd.oasis.opendocument.spreadsheet ods
application/vnd.oasis.opendocument.text odt
application/vnd.openxmlformats-officedocument.presentationml.presentation pptx
application/vnd.openxmlformats-officedocument.spreadsheetml.sheet xlsx
application/vnd.openxmlformats-officedocument.wordprocessingml.document docx
application/vnd.rar rar
application/wasm wasm
application/x-7z-compressed 7z
application/x-bcpio bcpio
application/x-cpio cpio
application/x-csh csh
application/x-dvi dvi
application/x-gtar gtar
application/x-hdf hdf
application/x-hdf5 h5
application/x-latex latex
application/x-mif mif
application/x-netcdf cdf nc
application/x-pkcs12 p12 pfx
application/x-pn-realaudio ram
application/x-python-code pyc pyo
application/x-sh sh
application/x-shar shar
application/x-shockwave-flash swf
application/x-sv4cpio sv4cpio
application/x-sv4crc sv4crc
application/x-tar tar
application/x-tcl tcl
application/x-tex tex
application/x-texinfo texi texinfo
application/x-troff roff t tr
application/x-troff-man man
application/x-troff-me me
application/x-troff-ms ms
application/x-ustar ustar
application/x-wais-source src
application/xml rdf wsdl xpdl xsl
application/zip zip
audio/3gpp 3gp 3gpp
audio/3gpp2 3g2 3gpp2
audio/aac aac adts ass loas
audio/basic au snd
audio/flac flac
audio/mp4 m4a
audio/mpeg mp2 mp3
audio/ogg oga ogg
audio/opus opus
audio/x-aiff aif aifc aiff
audio/x-pn-realaudio ra
audio/x-wav wav
font/otf otf
font/ttf ttf
font/woff woff
font/woff2 woff2
image/avif avif
image/bmp bmp
image/gif gif
image/heic heic
image/heif heif
image/ief ief
image/jp2 jp2
image/jpeg jpe jpeg jpg
image/jxl jxl
image/png png
image/svg+xml svg
image/tiff tif tiff
image/vnd.microsoft.icon ico
image/webp webp
image/x-cmu-raster ras
image/x-portable-anymap pnm
image/x-portable-bitmap pbm
image/x-portable-graymap pgm
image/x-portable-pixmap ppm
image/x-rgb rgb
image/x-xbitmap xbm
image/x-xpixmap xpm
image/x-xwindowdump xwd
message/rfc822 eml mht mhtml nws
text/calendar ics
text/css css
text/csv csv
text/html htm html
text/javascript js mjs
text/markdown markdown md
text/n3 n3
text/plain bat c h ksh pl srt txt
text/richtext rtx
text/rtf rtf
text/tab-separated-values tsv
text/vtt vtt
text/x-python py
text/x-rst rst
text/x-setext etx
text/x-sgml sgm sgml
text/x-vcard vcf
text/xml xml
video/mp4 m4v mp4
video/mpeg m1v mpa mpe mpeg mpg
video/ogg ogv
video/quicktime mov qt
video/webm webm
video/x-matroska mkv
video/x-msvideo avi
video/x-sgi-movie movie
"""

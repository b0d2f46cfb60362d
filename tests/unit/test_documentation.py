"""Checks of the documentation: links resolve, and every page for operators is reachable."""

import re
from pathlib import Path

import pytest

from tests.support import reference
from tests.support.prose import PAGES, ROOT, wrapped

OPERATIONS = ROOT / "doc" / "operations"
LINK = re.compile(r"\]\(([^)#:]+)(?:#[^)]*)?\)")
ABOUT_RELEASES = ("CHANGELOG.md", "doc/operations/upgrade.md", "doc/reference/commands.md", "doc/evidence.md")
"""The commands include `objstore upgrade`, and the evidence names the upgrades that were tested."""
FOR_DEVELOPERS = ("doc/architecture.md", "doc/changing.md", "doc/testing.md", "doc/decisions/", "doc/formats/")
USER_PAGES = [page for page in PAGES if not str(page.relative_to(ROOT)).startswith(ABOUT_RELEASES + FOR_DEVELOPERS)]
EARLIER_RELEASE = re.compile(
    r"\b(?:earlier|earliest|older|previous) (?:release|cluster)|\breleases? (?:before |up to |since )?0\.\d"
    r"|stored_format|\bformat \d|native format|Swift's format|engine `?files",
    re.IGNORECASE,
)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_lead_to_files(page):
    missing = [link for link in LINK.findall(page.read_text()) if not (page.parent / link).exists()]
    assert not missing


def test_links_to_sections_lead_to_headings():
    headings = {
        (page.resolve(), re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-"))
        for page in PAGES
        for heading in re.findall(r"^#+ (.*)", page.read_text(), re.MULTILINE)
    }
    links = [
        (page, (page.parent / (name or page.name)).resolve(), anchor)
        for page in PAGES
        for name, anchor in re.findall(r"\]\(([^)#:]*)#([^)]*)\)", page.read_text())
    ]
    assert len(links) > 30
    assert not [
        f"{page.name}: {target.name}#{anchor}"
        for page, target, anchor in links
        if target.suffix == ".md" and (target, anchor) not in headings
    ]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_no_line_of_prose_is_too_long(page):
    text = page.read_text()
    assert wrapped(text) == text, "run: python -m tests.support.prose"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"{'a' * 100} {'b' * 30} c\nd", f"{'a' * 100}\n{'b' * 30} c d"),
        (f"{'a' * 100} {'b' * 30}\n- c", f"{'a' * 100}\n{'b' * 30}\n- c"),
        (f"- {'a' * 100} {'b' * 30}\n\nc", f"- {'a' * 100}\n  {'b' * 30}\n\nc"),
        (f"{'a' * 90} `{'b' * 20} {'c' * 20}`", f"{'a' * 90}\n`{'b' * 20} {'c' * 20}`"),
        (f"{'a' * 90} {'b' * 20} - {'c' * 20}", f"{'a' * 90} {'b' * 20} -\n{'c' * 20}"),
        (f"| {'a' * 100} {'b' * 30} |", None),
        (f"# a\n    {'a' * 100} {'b' * 30}\n    c", None),
        (f"```\n{'a' * 100} {'b' * 30}\n```", None),
        ("a" * 130, None),
    ],
    ids=["paragraph", "before a list", "item", "code", "dash", "table", "block", "fenced", "one word"],
)
def test_what_is_too_long_goes_to_the_next_line(text, expected):
    assert wrapped(text) == (expected or text)


def test_pages_and_modules_that_the_code_names_exist():
    """A docstring may send its reader to a page under doc/; the page is there."""
    sources = [path for top in ("objstore", "tests", "benchmarks") for path in (ROOT / top).rglob("*.py")]
    named = {(path, page) for path in sources for page in re.findall(r"\bdoc/[\w/-]+\.md\b", path.read_text())}
    assert len(named) > 100
    assert not [(str(path.relative_to(ROOT)), page) for path, page in named if not (ROOT / page).exists()]


def test_no_source_outside_of_the_repository_is_cited_by_a_number():
    """ "formats 6.4" means nothing to who has only this repository: the fact itself belongs there, or a page's name."""
    cited = re.compile(r"\b(?:[Ff]ormats|[Ff]eatures?|[Tt]hreats|[Ii]ssue)(?:\.md)?(?: section)? [A-Z]?\d")
    texts = [
        *PAGES,
        *(path for top in ("objstore", "tests", "benchmarks", "etc") for path in (ROOT / top).rglob("*.*")),
    ]
    texts = [path for path in texts if path.suffix in {".md", ".py", ".toml", ".conf"} and path != Path(__file__)]
    assert not [f"{path.relative_to(ROOT)}: {found[0]}" for path in texts if (found := cited.search(path.read_text()))]


def test_only_the_changelog_and_the_page_about_upgrades_tell_users_of_earlier_releases():
    assert len(USER_PAGES) > 50
    assert not [
        f"{page.relative_to(ROOT)}: {found}"
        for page in USER_PAGES
        for found in EARLIER_RELEASE.findall(" ".join(page.read_text().split()))
    ]


def test_the_first_page_for_operators_names_all_others():
    named = {link for link in LINK.findall((OPERATIONS / "README.md").read_text()) if not link.startswith("../")}
    assert named == {page.name for page in OPERATIONS.glob("*.md")} - {"README.md"}


def test_the_reference_of_commands_and_settings_is_up_to_date():
    stored = {page.name: page.read_text() for page in reference.FOLDER.iterdir()}
    assert stored == reference.pages(), f"run: {reference.COMMAND}"


def test_the_guide_is_short_and_needs_no_internals():
    text = (ROOT / "doc" / "guide.md").read_text()
    assert len(text.split()) <= 3_000
    prose = re.sub(r"(?m)^    .*", "", text)
    assert not re.findall(r"(?i)\b(?:ring|partition|handoff|primary|primaries|tombstone|quorum)s?\b", prose)

"""Properties of all pages: very long lists, screen sizes, keyboard use and security restrictions."""

import pytest

from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp
from objstore.storage.db.container.broker import ContainerBroker
from tests.support.cluster import until
from tests.support.databases import container_databases, merge_pending_rows

MANY = 100_000
SCROLLED = "const list = document.querySelector('[role=table]').parentElement; list.scrollTop = arguments[0]"


def fill(cluster, container):
    """Adds rows without storing their objects, because a listing needs only the rows."""
    device = cluster.device_path("n1")
    merge_pending_rows([device])
    for file in device.glob("containers/*/*/*/*.db"):
        partition, _, hash_hex, _ = file.relative_to(device / "containers").parts
        broker = ContainerBroker(container_databases().at(str(device), partition, hash_hex))
        if broker.info().container == container:
            time = Timestamp.parse("1700000000.00000").internal
            names = (f"name-{number:06}" for number in range(MANY))
            broker.add_many([ObjectRow(name, time, 1, "text/plain", "0" * 32, 0, 0) for name in names])
            return
    raise AssertionError(f"no database of {container}")


@pytest.mark.long
def test_of_a_hundred_thousand_names_a_few_are_in_the_page_and_all_can_be_reached(owner, ask, cluster):
    container = f"many-{owner.number}"
    ask("PUT", f"/{container}")
    fill(cluster, container)
    owner.goes_to(f"#/in/{container}")
    owner.sees("name-000000")
    last = f"name-{MANY - 1:06}"

    def is_at_end():
        owner.runs(SCROLLED, 10**8)
        names = owner.names()
        assert len(names) < 60
        return last in names

    until(is_at_end, "the last name is shown", patience_s=120)
    owner.runs(SCROLLED, 0)
    until(lambda: owner.names()[:1] == ["name-000000"], "the first name is shown")
    owner.types("Filter by prefix", "name-09999")
    until(lambda: owner.names() == [f"name-09999{digit}" for digit in range(10)], "ten are found")


@pytest.mark.long
@pytest.mark.parametrize("width", [360, 1280, 2560])
def test_nothing_is_wider_than_the_screen(owner, ask, width):
    long = "x" * 250
    ask("PUT", f"/{long}")
    ask("PUT", f"/{long}/{'y' * 1020}")
    owner.fits(width, 800)
    for place in ("#/", f"#/in/{long}"):
        owner.goes_to(place)
        owner.sees("xxx")
        until(owner.names, "the list is there")
        assert owner.runs("return document.documentElement.scrollWidth") <= width
        cut = (
            "return [...document.querySelectorAll('button')].filter((each) => each.scrollWidth > each.clientWidth + 1)"
        )
        assert owner.runs(f"{cut}.map((each) => each.textContent)") in ([], ["y" * 1020])


@pytest.mark.long
def test_a_keyboard_is_enough(owner, ask):
    ask("PUT", "/c")
    for number in range(40):
        ask("PUT", f"/c/{number:02}", b"x")
    owner.goes_to("#/in/c")
    until(owner.names, "the list is there")
    focused = "return document.activeElement.textContent"
    owner.runs("document.querySelector('input[type=search]').focus()")
    seen = []
    while "39" not in seen:
        owner.hits("TAB")
        seen.append(owner.runs(focused))
        assert len(seen) < 140, seen
    assert [name for name in seen if name.isdigit()] == [f"{number:02}" for number in range(40)]
    owner.hits("ENTER")
    owner.sees("Download")
    owner.hits("ESCAPE")
    until(lambda: "Download" not in owner.page(), "the dialog is closed")
    assert owner.runs(focused) == "39"


def test_a_page_can_neither_make_markup_of_text_nor_ask_other_hosts(owner, cluster):
    markup = "try { document.body.innerHTML = '<b>x</b>'; return 'made' } catch (error) { return error.name }"
    assert owner.runs(markup) == "TypeError"
    elsewhere = f"http://127.0.0.1:{cluster.address[1] + 1}/"
    asked = """
        const done = arguments[1];
        addEventListener("securitypolicyviolation", (event) => done(event.violatedDirective), { once: true });
        fetch(arguments[0]).catch(() => {});
    """
    assert owner.driver.execute_async_script(asked, elsewhere) == "connect-src"


@pytest.mark.long
def test_the_uploads_panel_covers_no_rows_in_a_small_window(owner, ask, tmp_path):
    ask("PUT", "/small")
    files = [tmp_path / f"file-{number}" for number in range(8)]
    for file in files:
        file.write_text("x")
    owner.fits(800, 600)
    owner.goes_to("#/in/small")
    owner.sees("New folder")
    owner.chooses(files)
    until(lambda: "file-0" in owner.names(), "the files are listed")
    edges = """
        const box = (node) => node.getBoundingClientRect(), list = document.querySelector('[role=table]').parentElement;
        return [box(list).height, box(list).bottom, box(document.querySelector('[aria-label=Uploads]')).top];
    """
    height, bottom, panel = owner.runs(edges)
    assert height > 100 and bottom <= panel

"""A simulated browser user. It finds and waits for elements by text and labels, as a person or a screen reader does,
and never by class or id."""

import itertools
import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from selenium import webdriver
from selenium.common.exceptions import StaleElementReferenceException, WebDriverException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webelement import WebElement
from selenium.webdriver.support.select import Select

from tests.support.cluster import until

_FLAGS = (
    "--headless --no-sandbox --disable-gpu --disable-quic --no-first-run --disable-dev-shm-usage --no-proxy-server "
    "--disable-background-networking --disable-component-update --disable-sync --hide-scrollbars --window-size=1280,900"
)
HOST_NAME = "nas.test"
"""A name that only the browser resolves, to 127.0.0.1."""
_numbers = itertools.count(1)
_NAMED = """
const wanted = arguments[1], inFront = [...document.querySelectorAll("dialog[open]")].at(-1) || document;
const textOf = (nodes) => nodes.map((each) => each.textContent).join("").trim();
const without = (label, node) => [...label.childNodes].filter((each) => each !== node);
const labelOf = (node) => node.labels && node.labels[0] && without(node.labels[0], node);
const nameOf = (node) => node.getAttribute("aria-label") || textOf(labelOf(node) || [node]);
return [...inFront.querySelectorAll(arguments[0])].filter((node) => node.checkVisibility() && nameOf(node) === wanted);
"""
_HOLD = r"""
const [wanted, ownFetch, { prototype }] = [new RegExp(arguments[0]), fetch, XMLHttpRequest], { open, send } = prototype;
window.held = [];
const turn = (text) => (wanted.test(text) ? new Promise((go) => held.push(go)) : Promise.resolve());
fetch = (url, more) => turn(`${more?.method} ${url}`).then(() => ownFetch(url, more));
prototype.open = function (method, url) { this.line = `${method} ${url}`; open.call(this, method, url); };
prototype.send = function (body) { turn(`${this.line} ${body}`).then(() => send.call(this, body)); };
window.release = () => ((fetch = ownFetch), Object.assign(prototype, { open, send }), held.forEach((go) => go()));
"""


def started(chromium: Path, chromedriver: Path, profile: Path) -> webdriver.Chrome:
    options = webdriver.ChromeOptions()
    options.binary_location = str(chromium)
    for flag in [*_FLAGS.split(), f"--user-data-dir={profile}", f"--host-resolver-rules=MAP {HOST_NAME} 127.0.0.1"]:
        options.add_argument(flag)
    options.accept_insecure_certs = True
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    return webdriver.Chrome(options=options, service=Service(str(chromedriver)))


PATIENCE_S = 180.0
"""What a page waits for may be passes of replicators, beside other tests."""


class Person:
    """A simulated user. number: Unique for each user."""

    def __init__(self, driver: webdriver.Chrome, downloads: Path) -> None:
        """downloads: where files are put that this person downloads."""
        self.number = next(_numbers)
        self.driver = driver
        self.downloads = downloads
        # A tab of its own: what another person's tab remembers ends with it.
        old = driver.current_window_handle
        driver.switch_to.new_window("tab")
        new = driver.current_window_handle
        driver.switch_to.window(old)
        driver.close()
        driver.switch_to.window(new)
        driver.get_log("browser")
        allowed = {"behavior": "allow", "downloadPath": str(downloads)}
        driver.execute_cdp_cmd("Browser.setDownloadBehavior", allowed)

    def opens(self, url: str) -> None:
        self.driver.get(url)

    def goes_to(self, fragment: str) -> None:
        """Another place of the console, by the address bar."""
        self.driver.get(self.driver.current_url.partition("#")[0] + fragment)

    def reloads(self) -> None:
        self.driver.refresh()

    def logs_in(self, user: str, key: str) -> None:
        self.types("Access key or user", user)
        self.types("Secret key or password", key)
        self.presses("Log in")
        self.sees("Skip to the content")

    # Hands

    def presses(self, name: str) -> None:
        """A button, by what stands on it or is read out."""
        self._does(lambda: self._one("button", name).click(), f"press {name!r}")

    def presses_first(self, beginning: str) -> None:
        """The first visible button whose name begins so."""
        script = f"[...document.querySelectorAll(`button[aria-label^={json.dumps(beginning)}]`)]"
        script += ".find((each) => each.checkVisibility()).click()"
        self._does(lambda: self.driver.execute_script(script), f"press {beginning!r}")

    def ticks(self, label: str) -> None:
        self._does(lambda: self._one("input[type=checkbox], input[type=radio]", label).click(), f"tick {label!r}")

    def chooses_option(self, label: str, text: str) -> None:
        self._does(lambda: Select(self._one("select", label)).select_by_visible_text(text), f"choose {text!r}")

    def expands(self, name: str) -> None:
        self._does(lambda: self._one("summary", name).click(), f"expand {name!r}")

    def follows(self, name: str) -> None:
        self._does(lambda: self._one("a", name).click(), f"follow {name!r}")

    def types(self, label: str, text: str) -> None:
        """Into a field, in place of what is there. A script puts in what no keyboard has."""

        def put() -> None:
            field = self._one("input, textarea", label)
            field.send_keys(Keys.CONTROL, "a", Keys.NULL, Keys.BACKSPACE)
            if text.isprintable() and all(ord(character) < 0x10000 for character in text):
                field.send_keys(text)
            else:
                script = (
                    "arguments[0].value = arguments[1]; arguments[0].dispatchEvent(new Event('input', {bubbles: true}))"
                )
                self.driver.execute_script(script, field, text)

        self._does(put, f"type into {label!r}")

    def hits(self, key: str) -> None:
        """A key by its name, wherever the keyboard is."""
        ActionChains(self.driver).send_keys(getattr(Keys, key)).perform()

    def keys_in(self, text: str) -> None:
        """Types into whichever element has the keyboard focus."""
        ActionChains(self.driver).send_keys(text).perform()

    def chooses(self, files: Sequence[Path], *, is_folder: bool = False) -> None:
        """In the window that the button to upload opens."""
        kind = "input[webkitdirectory]" if is_folder else "input[type=file]:not([webkitdirectory])"
        self.driver.find_element(By.CSS_SELECTOR, kind).send_keys("\n".join(map(str, files)))

    def drops(self, files: Sequence[Path]) -> None:
        """Files and folders into the middle of the page."""
        size = self.driver.execute_script("return [innerWidth / 2, innerHeight / 2]")
        data = {"items": [], "files": [str(file) for file in files], "dragOperationsMask": 1}
        for kind in ("dragEnter", "dragOver", "drop"):
            event = {"type": kind, "x": size[0], "y": size[1], "data": data}
            self.driver.execute_cdp_cmd("Input.dispatchDragEvent", event)

    # Eyes

    def sees(self, text: str) -> None:
        def is_shown() -> None:
            assert text in self.page()

        self._does(is_shown, f"{text!r} on the page")  # A script fails while a redirect replaces the document.

    def sees_no(self, text: str) -> None:
        self._waits(lambda: text not in self.page(), f"{text!r} has gone")

    def page(self) -> str:
        """All text that can be seen, names to their last character."""
        return str(self.driver.execute_script("return document.body.innerText"))

    def why_disabled(self) -> str:
        """Returns the reason beside the submit button of the form in front, which must be disabled exactly then."""
        script = "const last = [...document.querySelectorAll('dialog [type=submit]')].at(-1);"
        script += "return [last.disabled, last.parentElement.querySelector('p').innerText]"
        is_disabled, reason = self.driver.execute_script(script)
        assert is_disabled == bool(reason), reason
        return str(reason)

    def names(self) -> list[str]:
        """In the list on the page, as they are: a browser's innerText joins white space."""
        script = "return [...document.querySelectorAll('[role=cell] bdi')].map((each) => each.textContent)"
        return list(self.driver.execute_script(script))

    def complaints(self) -> list[str]:
        """What the browser's console has of errors: a script that failed, or something that the policy forbids."""
        lines = [entry["message"] for entry in self.driver.get_log("browser") if entry["level"] == "SEVERE"]
        return [line for line in lines if "Failed to load resource" not in line]

    def changes_module(self, module: str, name: str, values: dict[str, Any]) -> None:
        """Overrides a script's settings that exist for tests, such as sizes that would be too large to send."""
        script = (
            "const [module, name, values, done] = arguments, { src } = document.querySelector('script');"
            "import(new URL(module, src)).then((found) => done(Object.assign(found[name], values)))"
        )
        self.driver.execute_async_script(script, module, name, values)

    def holds(self, pattern: str) -> None:
        """Delays the page's requests that match, as a slow network would. The text is "METHOD URL", and a form."""
        self.runs(_HOLD, pattern)

    @contextmanager
    def before_the_held_request(self) -> Iterator[None]:
        """Waits until a request is held, runs the block, and then sends the request."""
        self._waits(lambda: self.runs("return held.length"), "a request is held")
        yield
        self.runs("release()")

    def runs(self, script: str, *arguments: Any) -> Any:
        return self.driver.execute_script(script, *arguments)

    def fits(self, width: int, height: int, *, is_dark: bool = False) -> None:
        """Another screen."""
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 500}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)
        scheme = {"name": "prefers-color-scheme", "value": "dark" if is_dark else "light"}
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [scheme]})

    def _one(self, kind: str, name: str) -> WebElement:
        found: list[WebElement] = self.driver.execute_script(_NAMED, kind, name)
        assert len(found) == 1, f"{len(found)} of {kind} {json.dumps(name)}"
        return found[0]

    def _does(self, act: Callable[[], None], what: str) -> None:
        """As soon as it can be done: a page draws what comes when it comes."""
        last: list[object] = []

        def is_done() -> bool:
            try:
                act()
            except (AssertionError, StaleElementReferenceException, WebDriverException) as error:
                last[:] = [error]
                return False
            return True

        self._waits(is_done, what, last)

    def _waits(self, condition: Callable[[], bool], what: str, why: object = "") -> None:
        """until(), with what the page says at the end."""
        try:
            until(condition, what, PATIENCE_S, poll_s=0.05)
        except AssertionError as error:
            raise AssertionError(f"{error} {why}; the page: {self.page()[:2000]}") from None

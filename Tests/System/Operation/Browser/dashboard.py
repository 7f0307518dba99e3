"""Uses the dashboard in a browser, and waits for what it should show."""

import re
import time
from collections.abc import Callable

from lab.browser import Browser

ENTER, TAB, LEFT = "\ue007", "\ue004", "\ue012"
TEXTS = "return [...document.querySelectorAll(arguments[0])].map(e => e.innerText.replace(/\\s+/g, ' ').trim())"
BUTTON = """
const matches = e => (e.getAttribute('aria-label') ?? e.textContent).startsWith(arguments[0]);
const button = [...document.querySelectorAll('button:not([aria-disabled])')].find(matches);
button?.click();
return Boolean(button);
"""


class Dashboard:
    def __init__(self, browser: Browser, address: str) -> None:
        self.browser, self.address = browser, address

    def sign_in(self, token: str) -> None:
        self.browser.open(self.address + "/")

        def asks_for_token() -> bool:
            self.try_to_press("Sign out")
            return bool(self.browser.run("return document.activeElement.name") == "token")

        self.wait(asks_for_token, "no token is asked for")
        self.browser.run("window.isOld = true")
        self.paste(token)
        self.browser.type(ENTER)
        self.wait(lambda: self.browser.run("return !window.isOld && document.querySelector('h1') != null"), "no page")
        # Every question is recorded and answered with yes.
        self.browser.run("window.questions = []; window.confirm = question => questions.push(question)")

    def go(self, page: str) -> None:
        """Returns when the page has loaded its documents."""
        self.browser.run(
            "if (location.hash == arguments[0]) return;"
            "return new Promise(done => { onhashchange = () => done(); location.hash = arguments[0] })",
            f"#/{page}",
        )
        self.wait(lambda: self.texts("main") and not self.texts("[aria-busy]"), f"{page} does not load")

    def texts(self, selector: str) -> list[str]:
        return list(self.browser.run(TEXTS, selector))

    def rows(self, table: str) -> list[str]:
        return self.texts(f"table[aria-label='{table}'] tbody tr")

    def wait(self, condition: Callable[[], object], problem: str) -> None:
        try:
            self.browser.wait(condition, problem)
        except AssertionError as error:
            error.add_note("\n".join([*self.texts("body"), *self.browser.log()]))
            raise

    def sees(self, selector: str, pattern: str) -> None:
        self.wait(lambda: self.has(selector, pattern), f"no {selector}: {pattern}")

    def sees_row(self, table: str, pattern: str) -> None:
        self.sees(f"table[aria-label='{table}'] tbody tr", pattern)

    def sees_only(self, table: str, pattern: str) -> None:
        def holds() -> bool:
            rows = self.rows(table)
            return bool(rows) and all(re.search(pattern, row) for row in rows)

        self.wait(holds, f"{table} does not have only rows with {pattern}")

    def try_to_press(self, label: str) -> bool:
        """Presses the button whose name starts with `label`, even if its row is moving."""
        return bool(self.browser.run(BUTTON, label))

    def press(self, label: str) -> None:
        self.wait(lambda: self.try_to_press(label), f"there is no button {label}")

    def submit(self, name: str, text: str) -> None:
        """Replaces the text of a field, and presses Enter."""
        self.browser.run(f"const field = document.querySelector('input[name={name}]'); field.focus(); field.select()")
        self.paste(text)
        self.browser.type(ENTER)

    def change(self, act: Callable[[], object], until: Callable[[], object]) -> None:
        """Repeats `act` every few seconds, because a change fails if the leader changes on a slow machine."""
        due = 0.0

        def has_effect() -> object:
            nonlocal due
            if time.monotonic() > due:
                due = time.monotonic() + 3
                act()
            return until()

        self.wait(has_effect, "a change has no effect")

    def has(self, selector: str, pattern: str) -> bool:
        return any(re.search(pattern, text) for text in self.texts(selector))

    def search(self, text: str) -> None:
        self.browser.run("document.activeElement.blur()")
        self.browser.type("/")
        self.paste(text)

    def paste(self, text: str) -> None:
        """Takes a fraction of the time of typing."""
        self.browser.devtools("Input.insertText", text=text)

"""The console in Chromium, and nginx before it."""

import contextlib
import os
import re
import shutil
import socket
import subprocess
from pathlib import Path

from playwright.sync_api import expect, sync_playwright

from tests.harness.nodes import ADMIN, reserved_port
from tests.harness.waiting import eventually

TOOLS = Path(os.environ["SYSTEM_TESTS_DIR"])
FLAGS = ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update"]
expect.set_options(timeout=30_000)
MARKUP = '<img src=x onerror="window.ran=1"><script>window.ran=1</script>'


class Console:
    def __init__(self, page, url, name):
        self.page, self.url, self.name, self.errors = page, url, name, []
        page.on("console", self.note)
        page.on("pageerror", lambda it: self.errors.append(str(it)))
        page.on("request", lambda it: it.url.startswith((url, "blob:")) or self.errors.append(it.url))

    def note(self, message):
        # The browser also logs the response that a topic has no schema.
        is_expected = "404" in message.text and message.location["url"].endswith("/versions/latest")
        if message.type in ("error", "warning") and not is_expected:
            self.errors.append(f"{message.text} {message.location['url']}")

    def go(self, address):
        self.page.goto(f"{self.url}/#/{address}")

    def open(self, address):
        """Waits until the page of a named thing, or of a list, has replaced the previous one."""
        self.go(address)
        names = address.split("?")[0].split("/")
        expect(self.page.locator("header [aria-current]")).to_have_text(names[0].capitalize())
        expect(self.page.get_by_role("heading", level=1)).to_have_text(names[1] if names[1:] else names[0].capitalize())

    def window(self, url):
        """For the node with that URL. It has its own cookies and its own clock."""
        return new_console(self.page.context.browser, url, self.name)

    def row(self, text):
        return self.page.get_by_role("row").filter(has_text=text)

    def open_dialog(self, name):
        self.press(name)
        expect(self.page.get_by_role("dialog")).to_be_visible()

    def failure(self):
        """The error of the last submission of the dialog."""
        return self.page.locator("dialog form > .problem")

    def sees(self, text):
        expect(self.page.get_by_text(text).locator("visible=true").first).to_be_visible()

    def scope(self):
        dialog = self.page.get_by_role("dialog")
        return dialog if dialog.count() else self.page

    def press(self, name, role="button"):
        self.scope().get_by_role(role, name=name, exact=True).first.click()

    def enter(self, label, value):
        field = self.scope().get_by_label(re.compile(f"^{label}")).locator("visible=true").first
        field.select_option(value) if field.evaluate("it => it.tagName") == "SELECT" else field.fill(value)

    def submit(self, name):
        self.press(name)
        expect(self.page.get_by_role("dialog")).to_have_count(0)

    def check(self, title):
        """On a desk in daylight, and on a phone in the dark."""
        expect(self.page.get_by_text(re.compile("^(Loading|Reading)…"))).to_have_count(0)
        if not self.page.evaluate("'axe' in window"):
            self.page.evaluate((TOOLS / "node_modules/axe-core/axe.min.js").read_text() + ";0")
        for scheme, width in [("dark", 390), ("light", 1280)]:
            self.page.emulate_media(color_scheme=scheme)
            self.page.set_viewport_size({"width": width, "height": 800})
            findings = self.page.evaluate(
                "axe.run({preload: false}).then(it => it.violations.map(it => [it.id, it.nodes[0].html]))"
            )
            self.page.screenshot(path=TOOLS / f"screenshots/{self.name}-{title}-{scheme}.png")
            overflow = self.page.evaluate("document.documentElement.scrollWidth - innerWidth")
            assert (findings, self.errors, max(overflow, 0)) == ([], [], 0), (title, scheme)
        assert self.page.evaluate("[window.ran, document.querySelectorAll('main img, main script').length]") == [None, 0]


def new_console(browser, url, name):
    context = browser.new_context(timezone_id="Europe/Berlin")
    if source := os.environ.get("CONSOLE_SOURCE"):
        files = re.compile(r"/console/[\w-]+\.(js|css)$")
        context.route(files, lambda route: route.fulfill(path=Path(source, Path(route.request.url).name)))
    return Console(context.new_page(), url, name)


@contextlib.contextmanager
def console_of(url, name):
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=FLAGS)
        yield new_console(browser, url, name)
        browser.close()


def lose_next_response(page, pattern):
    """The broker serves the request."""

    def lose(route):
        route.fetch()
        route.abort()

    page.route(pattern, lose, times=1)


def log_in(console, user=ADMIN):
    console.sees("Log in")
    console.check("login")
    console.page.keyboard.type(user[0])
    console.page.keyboard.press("Tab")
    console.page.keyboard.type(f"{user[1]}\n")


@contextlib.contextmanager
def nginx(directory, nodes):
    """With its defaults, it passes each request under /mq/ to the next node. Yields that URL."""
    with reserved_port() as holder:
        address = holder.getsockname()
        servers = "".join(f"server {node.http};" for node in nodes)
        temporary = "".join(
            f"{kind}_temp_path {directory}/{kind};" for kind in ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        )
        (directory / "nginx.conf").write_text(f"""daemon off; master_process off; pid {directory}/nginx.pid; events {{}}
            http {{ access_log off; {temporary} upstream nodes {{ {servers} }}
            server {{ listen 127.0.0.1:{address[1]}; location /mq/ {{ proxy_pass http://nodes/; }} }} }}""")
        with subprocess.Popen(["nginx", "-e", directory / "nginx.log", "-c", directory / "nginx.conf"]) as process:
            try:
                eventually("nginx", lambda: socket.create_connection(address)).close()
                yield f"http://127.0.0.1:{address[1]}/mq"
            finally:
                process.kill()


def row_with(console, text):
    return console.page.get_by_role("row").filter(has_text=text)


def press_in_row(console, text, name):
    row_with(console, text).get_by_role("button", name=name, exact=True).click()

"""A single-page application, WebSockets and event streams, in Chromium and with aiohttp as the backend."""

import json
import shutil

from deployment import APPLICATIONS, expect, fetch
from lab.waiting import wait_for

# The script defines `next`, which returns the next value that was passed to `report`.
QUEUE = """
const {readable, writable} = new TransformStream(), writer = writable.getWriter(), reader = readable.getReader();
window.report = value => writer.write(value);
window.next = async () => (await reader.read()).value;
"""
# Angular and axios copy this cookie into this header.
POST_WITH_TOKEN = """
const token = document.cookie.match(/XSRF-TOKEN=(\\w+)/)?.[1] ?? '';
return fetch(arguments[0], {method: 'POST', headers: {'X-XSRF-TOKEN': token}}).then(response => response.status);
"""
OPEN_SOCKET = """
window.socket = new WebSocket(location.origin.replace('http', 'ws') + '/socket', ['other', 'chat']);
socket.binaryType = 'arraybuffer';
socket.onopen = () => report(socket.protocol);
socket.onmessage = event => report(event.data);
socket.onclose = event => report([event.code, event.reason]);
return next();
"""
ECHO_TEXT = "socket.send(arguments[0]); return next()"
ECHO_BYTES = """
const sent = new Uint8Array(1_000_000).map((_, index) => index % 251);
socket.send(sent);
return next().then(data => data.byteLength == sent.length && new Uint8Array(data).every((byte, i) => byte == sent[i]));
"""
OPEN_STREAM = """
window.stream = new EventSource('/events');
stream.onopen = () => report('open');
stream.onmessage = event => report(event.data);
return next();
"""


def start_api(site):
    site.start_backend(["python", str(APPLICATIONS / "api.py"), str(site.backend_port)])


def open_page(browser, url):
    browser.open(f"{url}/")
    protocol = browser.run(f"{QUEUE} return performance.getEntriesByType('navigation')[0].nextHopProtocol")
    expect(f"{url} is loaded", protocol, "h2" if url.startswith("https") else "http/1.1")


def single_page_application(site, browser):
    def shown():
        return browser.wait(lambda: browser.run("return document.querySelector('h1').textContent"), "nothing is shown")

    root = site.folder / "srv/app"
    shutil.copytree(APPLICATIONS / "spa", root)
    start_api(site)
    urls = site.start_gateway()
    for url in urls:
        open_page(browser, url)
        expect("the application starts", shown(), "Home")
        browser.click("a")
        expect("it shows data from the API", shown(), "User 7")
        browser.call("POST", "/refresh")
        page = [shown(), *browser.run("return [location.pathname, typeof next]")]
        expect("a deep link is reloaded", page, ["User 7", "/users/7", "undefined"])
        statuses = [browser.run(POST_WITH_TOKEN, f"/api/{name}") for name in ("login", "orders", "logout", "orders")]
        expect("the page can POST with its CSRF cookie until it signs out", statuses, [200, 201, 200, 401])

        for path, wanted in {
            "/users/7": (200, "no-cache"),
            "/assets/app-3f9a1c.js": (200, "max-age=31536000, immutable"),
            "/assets/app-000000.js": (404, "no-cache"),
            "/missing.js": (404, "no-cache"),
        }.items():
            status, headers, _ = fetch(url + path)
            expect(f"{path} has its status and lifetime", (status, headers["Cache-Control"]), wanted)
        expect("the API's 404 is not replaced", fetch(f"{url}/api/missing", headers={"Accept": "text/html"})[0], 404)

    (root / "next.html").write_text((root / "index.html").read_text().replace("Release 1", "Release 2"))
    (root / "next.html").replace(root / "index.html")
    wait_for("the new release", lambda: b"Release 2" in fetch(f"{urls[-1]}/users/7")[2])
    browser.open("about:blank")
    browser.open(f"{urls[-1]}/users/7")
    expect(
        "the next visit gets a new release", [shown(), browser.run("return document.title")], ["User 7", "Release 2"]
    )


def websockets(site, browser):
    start_api(site)
    for number, url in enumerate(site.start_gateway()):
        open_page(browser, url)
        expect("a WebSocket opens with the backend's subprotocol", browser.run(OPEN_SOCKET), "chat")
        expect("text is echoed", browser.run(ECHO_TEXT, "Grüße"), "Grüße")
        expect("a megabyte is echoed", browser.run(ECHO_BYTES), wanted=True)

        file = site.folder / "gateway.json5"
        route = f'{{ path: "/new{number}", everyHost: true, respond: {{ body: "new" }} }}'
        file.write_text(file.read_text().replace("routes: [", f"routes: [{route}, "))
        site.cluster.check_output("config", "apply", "--yes", file.name)
        wait_for("the new route", lambda added=f"{url}/new{number}": fetch(added)[2] == b"new")
        expect("the WebSocket outlasts a new gateway file", browser.run(ECHO_TEXT, "still here"), "still here")
        expect("the backend's close code arrives", browser.run(ECHO_TEXT, "close"), [4000, "as requested"])


def event_streams(site, browser):
    start_api(site)
    for url in site.start_gateway():
        open_page(browser, url)
        expect("a stream opens before its first event", browser.run(OPEN_STREAM), "open")
        for text in "first", "long " * 1000, "last":
            fetch(f"{url}/publish", "POST", text.encode())
            expect("an event arrives before the next one exists", browser.run("return next()"), text)
        expect("the backend has one stream", json.loads(fetch(f"{url}/streams")[2]), 1)
        browser.run("stream.close()")
        wait_for("the backend to see the stream close", lambda count=f"{url}/streams": fetch(count)[2] == b"0")

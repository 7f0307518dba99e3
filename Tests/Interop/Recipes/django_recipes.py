"""Django's own project template and admin site, with gunicorn's sync workers."""

import contextlib
import functools
import hashlib
import json
import os
import random
import shlex
import shutil
import socket
import subprocess

from deployment import APPLICATIONS, connect, expect, fetch
from lab.waiting import wait_for

DJANGO = "Django with gunicorn"
USER, PASSWORD = "ada", "analytical-engine"
# This is more than gwnode keeps in memory, and less than Django's limit.
BODY = random.Random(1).randbytes(1_000_000)
RECEIPT = {"bytes": len(BODY), "sha256": hashlib.sha256(BODY).hexdigest()}
ENTER = "\ue007"
HEADER_COLOR = "return getComputedStyle(document.getElementById('header')).backgroundColor"
# Without its style sheets, the admin's header is transparent.
DJANGO_BLUE = "rgb(65, 118, 144)"


def run(folder, *command):
    environment = os.environ | {"DJANGO_SUPERUSER_PASSWORD": PASSWORD}
    subprocess.run(command, cwd=folder, env=environment, stdout=subprocess.DEVNULL, check=True)


def add_settings(project, settings):
    with (project / "shop/settings.py").open("a") as file:
        file.write(settings)


@functools.cache
def make_project(folder):
    folder.mkdir()
    run(folder, "django-admin", "startproject", "shop", ".")
    shutil.copy(APPLICATIONS / "urls.py", folder / "shop")
    # The default takes half a second for each login.
    add_settings(folder, 'PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]\n')
    run(folder, "python", "manage.py", "migrate")
    run(folder, "python", "manage.py", "createsuperuser", "--no-input", "--username", USER, "--email", "")
    return folder


def start_django(site, settings):
    shutil.copytree(make_project(site.folder.parent / "project"), site.folder, dirs_exist_ok=True)
    add_settings(site.folder, settings)
    collect, serve = map(shlex.split, site.block("sh", DJANGO).splitlines())
    run(site.folder, *collect)
    (site.folder / "run/shop").mkdir(parents=True)
    site.start("gunicorn", serve)
    wait_for("gunicorn's socket", (site.folder / "run/shop/gunicorn.sock").exists)


def log_in(browser, url):
    """Returns the paths of the cookies, by name."""
    browser.devtools("Network.clearBrowserCookies")
    browser.open(f"{url}/admin")
    expect(f"{url} redirects to the login", browser.run("return location.href.split('?')[0]"), f"{url}/admin/login/")
    expect("the login has its style sheets", browser.run(HEADER_COLOR), DJANGO_BLUE)
    browser.click("#id_username")
    browser.type(f"{USER}\t{PASSWORD}{ENTER}")
    submitted = "return document.readyState == 'complete' && !document.querySelector('#id_password:valid')"
    browser.wait(lambda: browser.run(submitted), "the login form is not submitted")
    page = browser.run("return [location.href, document.querySelector('#user-tools strong')?.textContent]")
    expect("the login passes the CSRF check and starts a session", page, [f"{url}/admin/", USER])
    return {cookie["name"]: cookie["path"] for cookie in browser.call("GET", "/cookie")}


def with_gunicorn(site, browser):
    start_django(site, site.block("python"))
    for url in site.start_gateway():
        log_in(browser, url)
        expect("a POST without a CSRF token is refused", fetch(f"{url}/admin/login/", "POST", b"")[0], 403)
        forged = {"X-Forwarded-Proto": "https", "X-Real-IP": "192.0.2.1"}
        visitor = json.loads(fetch(f"{url}/visitor", headers=forged)[2])
        expect("Django knows the URL and the client", visitor, {"url": f"{url}/visitor", "client": "127.0.0.1"})
        chunks = (BODY[start : start + 70_001] for start in range(0, len(BODY), 70_001))
        expect("a chunked POST arrives whole", json.loads(fetch(f"{url}/upload", "POST", chunks)[2]), RECEIPT)
        slow_uploads(url)
        slow_downloads(url)


def slow_uploads(url):
    with contextlib.closing(connect(url)) as first, contextlib.closing(connect(url)) as second:
        for upload in first, second:
            upload.putrequest("POST", "/upload")
            upload.putheader("Content-Length", len(BODY))
            upload.putheader("Expect", "100-continue")
            upload.endheaders()
            # Without buffering, this response comes from a worker, which then waits for the body.
            with upload.sock.makefile("rb", buffering=0) as interim:
                expect("an upload is accepted", interim.readline().split()[1], b"100")
                while interim.readline().strip():
                    pass
            upload.send(BODY[:500_000])
        expect("a third visitor is served while two uploads are open", fetch(f"{url}/admin/login/")[0], 200)
        for upload in first, second:
            upload.send(BODY[500_000:])
            expect("the upload then arrives whole", json.load(upload.getresponse()), RECEIPT)


def slow_downloads(url):
    # This is more than the sockets between gunicorn and the client can hold.
    size = 16_000_000
    with contextlib.closing(connect(url)) as first, contextlib.closing(connect(url)) as second:
        responses = []
        for download in first, second:
            download.connect()
            download.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 262_144)
            download.request("GET", f"/download/{size}")
            responses.append(download.getresponse())
        expect("a third visitor is served while two downloads are open", fetch(f"{url}/admin/login/")[0], 200)
        expect("the downloads then arrive whole", [len(response.read()) for response in responses], [size, size])


def under_a_sub_path(site, browser):
    start_django(site, site.block("python", DJANGO) + site.block("python"))
    manual = site.folder / "manual"
    (manual / "chapter").mkdir(parents=True)
    (manual / "index.html").write_text('<title>Manual</title><a href="chapter">Chapter</a>')
    (manual / "chapter/index.html").write_text("<title>Chapter</title>")
    # This server knows nothing of a prefix, and redirects /chapter to /chapter/.
    site.start_backend(["python", "-m", "http.server", "-b", "127.0.0.1", "-d", str(manual), str(site.backend_port)])
    for url in site.start_gateway():
        paths = log_in(browser, f"{url}/shop")
        expect("the session is limited to the prefix", paths, {"csrftoken": "/", "sessionid": "/shop"})
        browser.open(f"{url}/manual?from=test")
        expect("the first page gets its final slash", browser.run("return location.href"), f"{url}/manual/?from=test")
        browser.click("a")
        browser.wait(lambda: browser.run("return document.title") != "Manual", "the link is not followed")
        page = browser.run("return [location.href, document.title]")
        expect("a relative link and a redirect stay below the prefix", page, [f"{url}/manual/chapter/", "Chapter"])

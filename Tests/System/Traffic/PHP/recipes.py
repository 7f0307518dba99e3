"""Runs the examples of docs/traffic/php.md and docs/traffic/files.md as they are written, apart from their paths."""

import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from gateway import ECHO
from lab import ROOT
from lab.checks import check


class Application(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"{self.command} {self.path}".encode())

    def do_POST(self):
        self.do_GET()

    def log_message(self, *_):
        pass


def example(page, heading, replacements):
    """Returns the keys in the first JSON5 block after the heading."""
    text = re.search(rf"(?s)# {heading}\n.*?```json5\n(.*?)```", (ROOT / "docs" / page).read_text())[1]
    for old, new in replacements.items():
        text = text.replace(old, str(new))
    return text


def apply_example(gateway, page, heading, backend=None):
    socket = gateway.php["backends"][0]
    keys = example(
        page, heading, {"/srv": gateway.root.parent, "unix:/run/php/php-fpm.sock": socket, "127.0.0.1:3000": backend}
    )
    (gateway.folder / "example.json5").write_text(f"{{ listeners: [{{ name: 'web', port: {gateway.port} }}],\n{keys}}}")
    gateway.cluster.check_output("config", "apply", "--yes", "example.json5")
    host = re.search(r'host: "(.*?)"', keys)[1]
    return lambda target, method="GET": gateway.send(target, method, [("Host", host)])


def check_wordpress(gateway):
    root = gateway.root.parent / "blog"
    scripts = ["index.php", "wp-login.php", "wp-admin/index.php", "wp-content/uploads/shell.php"]
    gateway.write(dict.fromkeys(scripts, ECHO) | {"wp-content/uploads/a.png": "image"}, root)
    get = apply_example(gateway, "traffic/php.md", "Serve a PHP site")
    targets = ["/2026/hello/", "/wp-login.php", "/wp-admin/"]
    check("WordPress's scripts run", holds=[get(t).script for t in targets] == [f"{root}/{s}" for s in scripts[:3]])
    check("a directory gets its slash", holds=get("/wp-admin").headers["Location"] == "/wp-admin/")
    get = apply_example(gateway, "traffic/php.md", "Protect a script or a directory")
    check("uploads are served", holds=get("/wp-content/uploads/a.png").body == b"image")
    check("scripts among them are not", holds=get("/wp-content/uploads/shell.php").status == 404)
    check("the login is restricted", holds={get(t).status for t in ("/wp-login.php", "/wp-login.php/x")} == {403})


def check_front_controller(gateway):
    root = gateway.root.parent / "shop/public"
    gateway.write({"index.php": ECHO, "other.php": ECHO, "app.css": "style", "../storage/a.txt": "stored"}, root)
    (root / "storage").symlink_to(root.parent / "storage")
    (root / "outside.txt").symlink_to(gateway.folder / "gw1.json5")
    get = apply_example(gateway, "traffic/php.md", "Laravel and Symfony")
    scripts = {get(target, method).script for target in ("/", "/cart/1", "/other.php") for method in ("GET", "POST")}
    check("only the front controller runs", holds=scripts == {f"{root}/index.php"})
    check("files are served", holds=[get(t).body for t in ("/app.css", "/storage/a.txt")] == [b"style", b"stored"])
    check("no link leads out of fileRoots", holds=get("/outside.txt").script == f"{root}/index.php")


def check_public_files(gateway):
    gateway.write({"about.html": "about", "assets/a.js": "script"}, gateway.root.parent / "shop/public")
    with ThreadingHTTPServer(("127.0.0.1", 0), Application) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        get = apply_example(
            gateway, "traffic/files.md", "Files in front of an application", f"127.0.0.1:{server.server_port}"
        )
        check(
            "public files are served", holds=[get(t).body for t in ("/about", "/assets/a.js")] == [b"about", b"script"]
        )
        requests = [
            ("GET", "/"),
            ("GET", "/users/1?a=b"),
            ("GET", "/assets"),
            ("GET", "/index.php"),
            ("POST", "/about"),
        ]
        bodies = [get(target, method).body.decode() for method, target in requests]
        check("the application gets the rest", holds=bodies == [" ".join(request) for request in requests])
        server.shutdown()


def check_generated_site(gateway):
    gateway.write({"guide.html": "guide", "guide/one.html": "one", "404.html": "lost"}, gateway.root.parent / "docs")
    get = apply_example(gateway, "traffic/files.md", "Sites from a generator")
    responses = [get(target)[::2] for target in ("/guide", "/guide/one", "/guide/two", "/.git/HEAD")]
    check("pages need no extension", holds=responses[:2] == [(200, b"guide"), (200, b"one")])
    check("the site has its own 404 page", holds=responses[2:] == [(404, b"lost")] * 2)

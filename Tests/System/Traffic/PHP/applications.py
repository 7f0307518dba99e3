"""What applications expect of their web server, from their experience with nginx and Apache."""

import contextlib
import http.client
import socket
import urllib.parse

from gateway import ECHO, SOURCE
from lab.checks import check
from lab.process import run, spawn, stop
from lab.waiting import TIMEOUT, wait_for

WAIT_FOR_FILE = "while (ob_get_level()) ob_end_flush(); flush(); while (!file_exists($_GET['go'])) usleep(10000);"
# For each directory, its .htaccess and the status of its files.
HTACCESS = {
    "new": ("<IfModule mod_authz_core.c>\r\n  Require all denied\r\n</IfModule>\r\n", 403),
    "old": ("order allow,deny\ndeny from all", 403),
    "old/inherited": ("Options -Indexes", 403),
    "old/public": ("Allow from all", 200),
    "marked": ("\ufeffDeny from all", 403),
    "local": ("Deny from all\nAllow from 127.0.0.1", 403),
    "pattern": ('<FilesMatch ".*">\nRequire all denied\n</FilesMatch>', 403),
    "methods": ("<Limit GET POST>\nOrder allow,deny\n</Limit>", 403),
    "fallback": ("<IfModule !mod_rewrite.c>\nDeny from all\n</IfModule>", 200),
    "commented": ("# Require all denied", 200),
    "some": ("<Files *.log>\nRequire all denied\n</Files>", 200),
    "exceptions": ("Require all denied\n<Files a.*>\nRequire all granted\n</Files>", 200),
}


@contextlib.contextmanager
def unread_response(gateway, target):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", gateway.port, timeout=TIMEOUT)) as connection:
        connection.request("GET", target)
        yield connection.getresponse()


def check_slow_download(gateway):
    download = f"<?php echo str_repeat('x', 8000000); touch('sent'); {WAIT_FOR_FILE} echo 'end';"
    gateway.write({"download.php": download})
    gateway.apply()
    with unread_response(gateway, "/download.php?go=downloaded") as response:
        wait_for("a script to send what its client does not read", (gateway.root / "sent").exists)
        check("buffered output arrives while its script runs", holds=response.read(7_999_999) == b"x" * 7_999_999)
        gateway.write({"downloaded": ""})
        check("the rest follows", holds=response.read() == b"xend")


def check_work_after_response(gateway):
    work = "for ($n = 0; $n < 3; $n++) { error_log('busy'); echo 'late'; flush(); } touch('worked');"
    gateway.write({"work.php": f"<?php header('Content-Length: 2'); echo 'ok'; {WAIT_FOR_FILE} {work}"})
    gateway.write({"empty.php": "<?php header('Content-Length: '); echo 'ok';"})
    gateway.apply()
    check("a response does not wait for its script's end", holds=gateway.send("/work.php?go=answered").body == b"ok")
    check("an empty Content-Length is ignored", holds=gateway.send("/empty.php").body == b"ok")
    gateway.write({"answered": ""})
    wait_for("the script's further work", (gateway.root / "worked").exists)


def check_background_jobs(gateway):
    jobs = range(20)
    gateway.write({f"jobs/{job}.php": "<?php touch(file_get_contents('php://input') . '.done');" for job in jobs})
    gateway.apply()
    for job in jobs:
        with socket.create_connection(("127.0.0.1", gateway.port), TIMEOUT) as client:
            client.sendall(f"POST /jobs/{job}.php HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{job:02}".encode())
    wait_for("the scripts of clients that left", lambda: len(list(gateway.root.glob("jobs/*.done"))) == len(jobs))


def check_written_files(gateway):
    make = "<?php file_put_contents(basename($uri = $_SERVER['REQUEST_URI']), 'made'); header(\"Location: $uri\");"
    gateway.write({"make.php": make, "build.php": "<?php file_put_contents('built.css', $_GET['v']);"})
    gateway.apply(script="make.php")
    for target in ("/thumbnail.jpg", "/thumbnail"):
        check(f"{target} is made once", holds=[gateway.send(target).status for _ in range(2)] == [302, 200])
    for version in "12":
        gateway.send(f"/build.php?v={version}")
        check(f"version {version} of a file is seen at once", holds=gateway.send("/built.css").body.decode() == version)


def check_private_files(gateway):
    gateway.write({"index.php": ECHO, "guide.php.html": "public", "www.php.net.png": "public"})
    (gateway.root / "source.txt").symlink_to("index.php")
    (gateway.root / "guide.txt").symlink_to("guide.php.html")
    gateway.apply()
    check("a link does not publish a script", holds=SOURCE.encode() not in gateway.send("/source.txt").body)
    for target in ("/guide.php.html", "/www.php.net.png", "/guide.txt"):
        check(f"{target} is served", holds=gateway.send(target).body == b"public")
    for directory, (rules, status) in HTACCESS.items():
        gateway.write({".htaccess": rules, "below/a.txt": "text", "a.php": ECHO}, gateway.root / directory)
        statuses = {gateway.send(f"/{directory}/{name}").status for name in ("below/a.txt", "a.php")}
        check(f"the .htaccess of {directory} gives {status}", holds=statuses == {status})
    gateway.apply(gateway.route | {"files": {"root": str(gateway.root), "ignoreHtaccess": True}})
    check("ignoreHtaccess serves a denied file", holds=gateway.send("/new/below/a.txt").status == 200)


def check_parameters(gateway):
    gateway.write({"index.php": ECHO})
    given = {"A": "{host}:{rest}", "B": "{other}", "C": "{{rest}", "HTTP_HOST": "fixed"}
    gateway.apply({"path": "/app", "upstream": "php"}, root=str(gateway.root), parameters=given)
    server = gateway.send("/app/a%20b+%0a").echo["server"]
    values = [urllib.parse.unquote(server[name]) for name in given]
    check(f"placeholders are replaced: {values}", holds=values == ["php.test:/a b+%0A", "{other}", "{rest}", "fixed"])


def check_git(gateway):
    folder = gateway.folder
    run("git", "init", "--bare", str(folder / "my repo.git"))
    fcgiwrap = spawn(["/usr/sbin/fcgiwrap", "-s", f"unix:{folder}/cgi.sock"], folder / "cgi.log")
    try:
        wait_for("fcgiwrap", (folder / "cgi.sock").exists)
        # git-http-backend names the service that it finds in the first QUERY_STRING.
        parameters = {"PATH_INFO": "{rest}", "QUERY_STRING": "service=git-upload-pack"}
        gateway.apply(
            {"path": "/git", "upstream": "php"},
            backends=[f"unix:{folder}/cgi.sock"],
            root=run("git", "--exec-path").stdout.strip(),
            script="git-http-backend",
            parameters=parameters | {"GIT_PROJECT_ROOT": str(folder), "GIT_HTTP_EXPORT_ALL": "1"},
        )
        references = gateway.send("/git/my%20repo.git/info/refs").body
        check("git behind fcgiwrap gets the configured variables", holds=b"# service=git-upload-pack" in references)
    finally:
        stop(fcgiwrap)

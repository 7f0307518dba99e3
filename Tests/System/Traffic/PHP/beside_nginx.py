"""Sends the same generated requests to gwnode and to nginx with Debian's snippet, and compares what PHP sees."""

import random

from gateway import ECHO, send
from lab.checks import CheckError, check
from lab.ports import free_port
from lab.process import serving

REQUESTS = 200
SCRIPTS = ["index.php", "a.php", "admin/index.php", "admin/deep/b.php", "with space/é.php"]
TARGETS = [
    *("/", "/index.php", "/a.php", "/admin/", "/admin/deep/b.php", "/with%20space/%C3%A9.php", "/%61.php"),
    *("/a.php/", "/a.php/x/y", "/a.php/b.php/c", "/a.php/a%20b+c", "/a.php/%C3%A9", "/admin/index.php/1"),
    *("/2026/hello-world/", "/missing.css", "/admin/missing", "/caf%C3%A9"),
]
QUERIES = ["", "?a=1", "?a[]=1&a[]=%20+", "?u=/x.php/y?z", "?" + "q" * 3000]
FIELDS = [
    *(("Accept", "*/*"), ("Cookie", "a=1; b=2"), ("X-Empty", ""), ("x-lower-case", "a  b"), ("X-Latin", "caf\xe9")),
    *(("X-Long", "v" * 5000), ("X-" + "N" * 200, "1"), ("Authorization", "Bearer a.b.c"), ("X_Underscore", "1")),
    *(("Content-Type", "application/json"), ("If-None-Match", '"a"'), ("Range", "bytes=0-")),
]
BODY_SIZES = [0, 1, 1000, 65535, 65536, 300_000]
# docs/traffic/php.md lists these differences.
DIFFERENT = {
    *("SERVER_SOFTWARE", "SERVER_PORT", "REMOTE_PORT", "REQUEST_TIME", "REQUEST_TIME_FLOAT", "HTTP_TRANSFER_ENCODING"),
    *("HTTP_X_FORWARDED_FOR", "HTTP_X_FORWARDED_PROTO", "HTTP_X_FORWARDED_HOST", "HTTP_X_FORWARDED_PORT"),
    *("HTTP_X_REQUEST_ID", "HTTP_VIA", "HTTP_X_REAL_IP"),
}


def nginx_file(folder, port, root, backend):
    temporary = "".join(
        f"{name}_temp_path {folder}/{name};" for name in ("client_body", "fastcgi", "proxy", "uwsgi", "scgi")
    )
    return f"""daemon off; master_process off; pid {folder}/pid; error_log stderr; events {{}}
        http {{ access_log off; {temporary}
          server {{ listen 127.0.0.1:{port}; server_name php.test; root {root}; index index.php;
            location / {{ try_files $uri $uri/ /index.php$is_args$args; }}
            location ~ \\.php(/|$) {{ include /etc/nginx/snippets/fastcgi-php.conf; fastcgi_pass {backend}; }} }} }}"""


def generate(chance):
    method, fields = chance.choice(["GET", "GET", "POST"]), chance.sample(FIELDS, chance.randrange(5))
    target = chance.choice(TARGETS)
    if ".php" in target:
        method = chance.choice([method, "PUT", "DELETE", "PROPFIND"])
    body = b"" if method == "GET" else chance.randbytes(chance.choice(BODY_SIZES))
    if body and chance.random() < 0.3:
        fields.append(("Transfer-Encoding", "chunked"))
        body = b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)
    return {"target": target + chance.choice(QUERIES), "method": method, "headers": fields, "body": body}


def seen_by_php(port, request):
    response = send(port, **request)
    if not response.script:
        raise CheckError(f"{request['method']} {request['target']} gets {response.status}: {response.body}")
    seen = response.echo
    variables = {name: value for name, value in seen.pop("server").items() if name not in DIFFERENT}
    if ("Transfer-Encoding", "chunked") in request["headers"]:
        variables.pop("HTTP_CONTENT_LENGTH", None)
    return variables | seen


def check_beside_nginx(gateway):
    gateway.write(dict.fromkeys(SCRIPTS, ECHO))
    gateway.apply()
    folder, port, chance = gateway.folder / "nginx", free_port(), random.Random(1)
    folder.mkdir()
    (folder / "fastcgi.conf").symlink_to("/etc/nginx/fastcgi.conf")
    (folder / "nginx.conf").write_text(nginx_file(folder, port, gateway.root, gateway.php["backends"][0]))
    differences = {}
    with serving(["nginx", "-e", "stderr", "-c", f"{folder}/nginx.conf"], port, folder):
        for request in (generate(chance) for _ in range(REQUESTS)):
            ours, theirs = seen_by_php(gateway.port, request), seen_by_php(port, request)
            for name in ours.keys() | theirs.keys():
                if ours.get(name) != theirs.get(name):
                    differences[name] = (request["method"], request["target"][:60], ours.get(name), theirs.get(name))
    check(f"{REQUESTS} requests look as they do behind nginx {differences or ''}", holds=not differences)

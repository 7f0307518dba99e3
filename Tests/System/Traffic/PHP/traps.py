"""The mistakes for which PHP set-ups are known."""

from gateway import ECHO, SOURCE
from lab.checks import check

SPELLINGS = [
    *("{}", "{}/", "{}/.", "{}/x/..", "{}/x", "{}%20", "{}.", "{}%00", "{}%00.txt", "{}%0a", "{};x", "{}%3f", "{}%2f"),
    *("{}%5c", "{}::$DATA", "/{}", "/x/..{}", "/.{}", "/%2e{}", "{}?x.css"),
]


def spellings(path):
    encoded = [path.replace(".php", ending) for ending in (".php", "%2ephp", ".ph%70", ".PHP", "")]
    return [form.format(variant) for form in SPELLINGS for variant in encoded]


def check_sources(gateway):
    copies = ["old.php.bak", "old.php~", "upper.PHP", "a.php.gz", "view.phtml", ".env"]
    gateway.write(dict.fromkeys(["index.php", "a.php", *copies], ECHO))
    for upstream in ({}, {"onlyScript": True}):
        files = {"root": str(gateway.root), "extensions": ["html", "php"]}
        gateway.apply(gateway.route | {"files": files}, **upstream)
        leaks = [
            target
            for target in [*spellings("/a.php"), *(f"/{name}" for name in copies)]
            if SOURCE.encode() in gateway.send(target, headers=[("Accept-Encoding", "gzip")]).body
        ]
        check(f"no spelling sends a script's source with {upstream} {leaks or ''}", holds=not leaks)


def check_uploads(gateway):
    gateway.write({"uploads/a.jpg": ECHO, "uploads/b.php.jpg": ECHO, "uploads/c.php/d.jpg": ECHO})
    gateway.apply()
    targets = [
        f"/uploads/{name}{end}"
        for name in ("a.jpg", "b.php.jpg", "c.php/d.jpg")
        for end in ("/x.php", "%00.php", "/.php")
    ]
    scripts = {gateway.send(target).script for target in targets} - {None}
    check(f"an upload never runs: {scripts}", holds=scripts == {f"{gateway.root}/index.php"})


def check_access_rules(gateway):
    gateway.write({"private.php": ECHO, "staff/index.php": ECHO})
    files = {"root": str(gateway.root), "keepPath": True}
    guard = {"files": files, "upstream": "php", "pathType": "exact", "allow": ["192.0.2.1"]}
    gateway.apply(gateway.route, guard | {"path": "/private.php"}, guard | {"path": "/staff/index.php"})
    targets = [*spellings("/private.php"), *spellings("/staff/index.php"), "/staff/", "/staff"]
    public = (None, f"{gateway.root}/index.php")
    passed = [
        target for target in targets for method in ("GET", "POST") if gateway.send(target, method).script not in public
    ]
    check(f"no spelling passes the access rules of its script {passed or ''}", holds=not passed)


def check_front_controller_rules(gateway):
    gateway.write({"index.php": ECHO, "app.php": ECHO})
    whole_path = {"files": {"root": str(gateway.root), "keepPath": True}}
    for script in ("index.php", "app.php"):
        forms = ("/{}/admin", "/{}/admin/users", "/{}admin", "/{}//admin", "/{}/%61dmin", "/{}/admin%2Fusers")
        targets = [form.format(name) for form in forms for name in (script, script.replace(".", "%2e"))]
        for files in (whole_path, {}):
            site = {"path": "/", "upstream": "php"} | files
            upstream = {"script": f"/{script}", "root": str(gateway.root)}
            gateway.apply(site, site | {"path": "/admin", "allow": ["192.0.2.1"]}, **upstream)
            passed = [target for target in targets if gateway.send(target).status not in (400, 403)]
            check(f"{script} leads around no access rule {passed or ''}", holds=not passed)
            check("it leads to open pages", holds=gateway.send(f"/{script}/shop").status == 200)
            gateway.apply(site, site | {"path": "/admin", "allow": ["127.0.0.1"]}, **upstream)
            check("and to pages that admit the client", holds=gateway.send(f"/{script}/admin").status == 200)


def check_front_controller_layouts(gateway):
    webhook = {"path": "/webhook", "files": {"root": str(gateway.root), "keepPath": True}, "upstream": "php"}
    gateway.apply(gateway.route | {"auth": ["basic"]}, webhook)
    statuses = [gateway.send(target).status for target in ("/webhook", "/", "/index.php/webhook")]
    check(f"a page below a password can be open: {statuses}", holds=statuses == [200, 401, 401])
    gateway.apply(gateway.route, {"path": "/index.php", "respond": {"status": 404}})
    statuses = [gateway.send(target).status for target in ("/", "/shop", "/index.php/shop")]
    check(f"a site can refuse its script's name: {statuses}", holds=statuses == [200, 200, 404])


def check_headers(gateway):
    gateway.apply(parameters={"APP_ENV": "prod", "SERVER_NAME": "fixed.test"})
    headers = [
        ("Proxy", "a"),
        ("X-User", "anna"),
        ("X_User", "root"),
        ("X.User", "root"),
        ("X-Forwarded-Proto", "https"),
    ]
    server = gateway.send("/", headers=[*headers, ("Cookie", "a=1"), ("Cookie", "b=2")]).echo["server"]
    check("Proxy is not passed", holds="HTTP_PROXY" not in server)
    check("no header poses as another", holds=server["HTTP_X_USER"] == "anna")
    check("a client cannot claim HTTPS", holds="HTTPS" not in server)
    check("cookies are joined", holds=server["HTTP_COOKIE"] == "a%3D1%3B%20b%3D2")
    check("parameters add and replace", holds=(server["APP_ENV"], server["SERVER_NAME"]) == ("prod", "fixed.test"))

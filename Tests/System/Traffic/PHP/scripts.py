"""Which script runs for a request."""

from gateway import ECHO
from lab.checks import check
from lab.waiting import wait_for


def check_directories(gateway):
    gateway.write({"index.php": ECHO, "sub/index.php": ECHO})
    gateway.apply()
    check("a form without the final slash keeps its body", holds=gateway.send("/sub", "POST").status == 308)
    gateway.apply(onlyScript=True)
    front = f"{gateway.root}/index.php"
    check("an index that never runs takes no URL", holds=gateway.send("/sub").script == front)
    explanation = gateway.cluster.check_output("explain", f"http://php.test:{gateway.port}/sub/index.php")
    check("explain names the script", holds=f"the script {front}" in explanation and "main/sub/" not in explanation)


def check_releases(gateway):
    link, new = gateway.root.with_name("current"), gateway.root.with_name("next")
    for release in (gateway.root.with_name("1"), gateway.root.with_name("2")):
        gateway.write({"index.php": ECHO}, release)
        new.symlink_to(release.name)
        new.replace(link)
        gateway.apply(gateway.route | {"files": str(link)})
        script = f"{release}/index.php"
        wait_for("the release", lambda script=script: gateway.send("/").script == script)
        scripts = {gateway.send(target).script for target in ("/index.php", "/a/b", "/.hidden")}
        check(f"PHP gets the real path of release {release.name}", holds=scripts == {script})


def check_mirror(gateway):
    staging, mark = gateway.root.with_name("staging"), "<?php file_put_contents(__DIR__ . '/runs', 'x', FILE_APPEND);"
    for root in (gateway.root, staging):
        gateway.write({"mark.php": mark}, root)
    mirror = gateway.php | {"name": "staging", "root": str(staging)}
    route = gateway.route | {"mirror": {"upstream": "staging", "percent": 100}}
    gateway.apply_file({"routes": [route], "upstreams": [gateway.php, mirror]})
    gateway.send("/mark.php", "POST", body=b"a")
    wait_for("the mirror's script", (staging / "runs").exists)
    check("a mirror runs the script in its own root", holds=(gateway.root / "runs").read_text() == "x")

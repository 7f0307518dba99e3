"""Installs the package over a service that has a dynamic user, as the units of versions up to 0.2.0 do.

The program is the current one, because no test runs those versions.
"""

from lab.checks import check
from packaged import ACCESS_LOG, example

UNIT = "/lib/systemd/system/gwnode.service"
FORMER_UNIT = (
    "/gwnode-prepare/d; /^ExecStopPost=/d; /DirectoryMode=/d; s/^User=.*/DynamicUser=yes/; s/^UMask=.*/UMask=0077/"
)
OVERRIDE = "/run/systemd/system/gwnode.service.d/dynamic-user.conf"
# The installation of 0.4.0 has written this for a running node.
KEPT_USER = f"""[Service]
DynamicUser=yes
ExecStopPost=-+/bin/sh -c '[ "$$SERVICE_RESULT" != success ] || {{ rm {OVERRIDE} && systemctl daemon-reload; }}'
"""


def start_with_dynamic_user(node, package):
    node.machine.put(package, f"/root/{package.name}")
    node.run(f"""dpkg-deb --extract {package.name} files; cp files/usr/bin/gwnode /usr/bin
        groupadd --system gwnode-keys
        sed '{FORMER_UNIT}' files{UNIT} > former.service; cp former.service {UNIT}""")
    node.override(example("traffic/buffering.md", "CacheDirectory"))
    node.init()
    node.add_setting(example("operate/access-log.md", "accessLog:"))
    node.run("systemctl reload gwnode; touch /var/cache/private/gwnode/kept")
    node.wait_for("a line", lambda: node.wait_until_served("/?first") or node.succeeds(f"grep first {ACCESS_LOG}"))


def check_data(node, *consumers):
    node.wait_until_served()
    listed = node.run("gwnode consumers list")
    check(f"the node has {', '.join(consumers)}", holds=all(name in listed for name in consumers))
    node.run(f"grep first {ACCESS_LOG}; test -e /var/cache/gwnode/kept")


def check_static_user(node):
    check(
        "the node runs as the static user", holds=node.uid() == int(node.run("grep ^gwnode: /etc/passwd | cut -d: -f3"))
    )
    others = node.run("find /var/{lib,log,cache}/gwnode ! -user gwnode -o -type l")
    check(f"all files belong to it {others}", holds=not others)
    node.run(f"setpriv --reuid=nobody --regid=gwnode --clear-groups cat {ACCESS_LOG}")


def is_refused_and_keeps_serving(node, package):
    pid = node.pid()
    node.run("gwnode consumers add before")
    check("the installation names the way out", holds="upgrade all nodes to 0.4.0 first" in node.install(package))
    node.run("systemctl daemon-reload; systemctl start gwnode; gwnode consumers add refused")
    check_data(node, "before", "refused")
    check("the old process keeps its directories", holds=node.pid() == pid and node.succeeds("test -L /var/lib/gwnode"))


def keeps_its_user_until_the_restart(node, package):
    uid, invocation = node.uid(), node.show("InvocationID")
    node.write(OVERRIDE, KEPT_USER)
    node.install(package)
    node.run("systemctl reload gwnode; gwnode consumers add between")
    check("the service keeps running", holds=(node.uid(), node.show("InvocationID")) == (uid, invocation))
    pid = node.pid()
    node.run(f"kill -KILL {pid}")
    node.wait_for("a new process", lambda: node.pid() not in (0, pid))
    check_data(node, "before", "between")
    check("a crash changes no user", holds=node.uid() == uid)
    node.run("systemctl restart gwnode")
    check_data(node, "before", "between")
    check_static_user(node)


def returns_to_the_dynamic_user(node):
    """Under the former unit, systemd moves the directories back."""
    node.run(f"systemctl stop gwnode; cp former.service {UNIT}; systemctl daemon-reload; systemctl start gwnode")
    node.run("test -L /var/lib/gwnode")
    check_data(node, "before")


def completes_an_interrupted_move(node, package):
    """One directory has only lost its link, one has an empty successor, and one is a mount point."""
    node.install(package)
    node.run("""systemctl stop gwnode; rm /var/{log,cache}/gwnode; mkdir /var/cache/gwnode
        mv /var/lib/private/gwnode /srv/disk; mkdir /var/lib/private/gwnode
        echo '/srv/disk /var/lib/private/gwnode none bind' >> /etc/fstab""")
    for _ in range(2):
        node.machine.reboot()
        check_data(node, "before", "between")
        check_static_user(node)
    check("the data stays on its disk", holds=node.succeeds("test /srv/disk/identity -ef /var/lib/gwnode/identity"))


def upgrades(node, package):
    start_with_dynamic_user(node, package)
    is_refused_and_keeps_serving(node, package)
    keeps_its_user_until_the_restart(node, package)
    returns_to_the_dynamic_user(node)
    completes_an_interrupted_move(node, package)

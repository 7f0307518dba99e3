"""Upgrades a service that has a dynamic user, as the units of versions up to 0.2.0 do.

The program is the current one, so that this needs no release. rolling_upgrade.py starts from a released package.
"""

from lab.checks import check
from packaged import ACCESS_LOG, NODE_FILE, example

UNIT = "/lib/systemd/system/gwnode.service"
FORMER_UNIT = (
    "/gwnode-prepare/d; /^ExecStopPost=/d; /DirectoryMode=/d; s/^User=.*/DynamicUser=yes/; s/^UMask=.*/UMask=0077/"
)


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


def keeps_its_user_until_the_restart(node, package):
    uid, invocation = node.uid(), node.show("InvocationID")
    node.run("gwnode consumers add before")
    node.write("/etc/systemd/system/gwnode.service.d/paths.conf", "[Service]\nReadWritePaths=/mnt\n")
    node.run(f"systemctl daemon-reload; sed -i s,/var/log/,/var/log/private/, {NODE_FILE}")
    output = node.install(package)
    for warning in "files in /mnt", "a path with /private/":
        check(f"the installation warns of {warning}", holds=warning in output)
    node.run(f"sed -i s,/private/,/, {NODE_FILE}")
    node.run("systemctl daemon-reload; systemctl reload gwnode; gwnode consumers add between")
    check("the node was upgraded in place", holds=(node.uid(), node.show("InvocationID")) == (uid, invocation))
    pid = node.pid()
    node.run(f"kill -KILL {pid}")
    node.wait_for("a new process", lambda: node.pid() not in (0, pid))
    check_data(node, "before", "between")
    check("a crash changes no user", holds=node.uid() == uid)
    node.run("systemctl restart gwnode")
    check_data(node, "before", "between")
    check_static_user(node)


def returns_to_the_dynamic_user(node):
    """Dpkg unpacks the older version, and then runs this script of the newer one."""
    node.run(f"cp former.service {UNIT}; /var/lib/dpkg/info/gwnode.postrm upgrade 0.2.0")
    node.run("systemctl daemon-reload; systemctl reload gwnode; gwnode consumers add downgraded")
    check("a downgrade moves the data back", holds=node.succeeds("test -L /var/lib/gwnode"))
    check_data(node, "before", "downgraded")


def completes_an_interrupted_move(node, package):
    """One directory has only lost its link, one has an empty successor, and one is a mount point."""
    node.install(package)
    node.run("""systemctl stop gwnode; rm /var/{log,cache}/gwnode; mkdir /var/cache/gwnode
        mv /var/lib/private/gwnode /srv/disk; mkdir /var/lib/private/gwnode
        echo '/srv/disk /var/lib/private/gwnode none bind' >> /etc/fstab""")
    for _ in range(2):
        node.machine.reboot()
        check_data(node, "before", "downgraded")
        check_static_user(node)
    check("the data stays on its disk", holds=node.succeeds("test /srv/disk/identity -ef /var/lib/gwnode/identity"))


def upgrades(node, package):
    start_with_dynamic_user(node, package)
    keeps_its_user_until_the_restart(node, package)
    returns_to_the_dynamic_user(node)
    completes_an_interrupted_move(node, package)
    returns_to_the_dynamic_user(node)

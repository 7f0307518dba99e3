# packaging/rpm/build defines program, program_version and repository.
Name: gwnode
Version: %{program_version}
Release: 1
Summary: HTTP gateway and load balancer with built-in failover
License: Apache-2.0 AND LGPL-2.1-or-later AND MIT AND Zlib AND BSD-3-Clause
Group: System Environment/Daemons
Packager: gwnode maintainers <maintainers@gwnode.invalid>
Requires: ca-certificates
Requires(post): coreutils, grep, sed, shadow-utils, util-linux
Recommends: logrotate

# The RPM is built on Debian, and must not depend on that system's defaults.
%global _binary_payload w12.zstdio
%global _build_id_links none
%global __os_install_post %{nil}
# The example hooks are documentation, and their interpreters are no requirement.
%global __requires_exclude_from ^/usr/share/doc/

%description
Several nodes share one configuration and one virtual IP address. If a node
fails, another one takes over within milliseconds. gwnode replaces HAProxy or
nginx together with keepalived and etcd.

%install
cd '%{repository}'
packaging/install '%{program}' /usr %{buildroot}
strip --strip-unneeded %{buildroot}/usr/bin/gwnode
gzip -9n %{buildroot}/usr/share/man/man1/gwnode.1
for file in node gateway; do
    install -D -m 0644 packaging/etc/$file.json5 %{buildroot}/etc/gwnode/$file.json5.example
done
install -m 0644 CHANGELOG.md %{buildroot}/usr/share/doc/gwnode
install -D -m 0644 -t %{buildroot}/usr/share/licenses/gwnode LICENSE packaging/debian/copyright

# The argument of these scripts is the number of versions that remain installed.
%post
/usr/lib/gwnode/after-install
if [ ! -e /etc/gwnode/node.json5 ]; then
    echo 'gwnode: to create a cluster, run `gwnode init --address IP --to HOST:PORT`; to join one, `gwnode join`'
elif [ "$1" = 1 ]; then
    echo 'gwnode: to start the node of /etc/gwnode/node.json5, run `systemctl enable --now gwnode`'
fi

%preun
if [ "$1" = 0 ]; then
    systemctl --quiet --no-reload disable gwnode.service || true
    [ ! -d /run/systemd/system ] || systemctl stop gwnode.service || true
    /usr/lib/gwnode/before-remove
fi

%postun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi

%files
%dir /etc/gwnode
%config(noreplace) /etc/gwnode/*.example
/usr/bin/gwnode
/usr/lib/gwnode
/usr/lib/sysctl.d/*
/usr/lib/systemd/system/*
/usr/share/bash-completion/completions/gwnode
/usr/share/fish/vendor_completions.d/gwnode.fish
/usr/share/zsh/site-functions/_gwnode
/usr/share/gwnode
%doc /usr/share/doc/gwnode
%doc /usr/share/man/man1/gwnode.1.gz
%license /usr/share/licenses/gwnode

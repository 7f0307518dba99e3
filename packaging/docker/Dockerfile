# The gwnode container image, based on Debian 12. `make image` builds it from the Debian package that `make deb`
# creates.
FROM debian:12-slim

COPY .build/packages/gwnode_*.deb /tmp/
# curl is for the health check of the compose file.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends curl /tmp/gwnode_*.deb \
    && rm -rf /tmp/gwnode_*.deb /var/lib/apt/lists/* \
    && useradd --system --no-create-home --shell /usr/sbin/nologin gwnode \
    && install -d -o gwnode -g gwnode -m 0700 /var/lib/gwnode

USER gwnode
VOLUME /var/lib/gwnode
# A graceful shutdown waits up to 30 seconds for requests in flight, so set `stop_grace_period: 40s`.
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/bin/gwnode"]
CMD ["run", "--config", "/etc/gwnode/node.json5"]

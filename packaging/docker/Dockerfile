# The gwnode container image, based on Debian 12. `make image` builds it from the Debian package that `make deb`
# creates.
FROM debian:12-slim

COPY .build/packages/gwnode_*.deb /tmp/
# The IDs are fixed, because volumes outlive the image. curl is for the health check.
RUN groupadd --system --gid 999 gwnode-keys \
    && groupadd --system --gid 998 gwnode \
    && useradd --system --uid 999 --gid gwnode --home-dir /var/lib/gwnode --shell /usr/sbin/nologin gwnode \
    && apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates curl /tmp/gwnode_*.deb \
    && rm -rf /tmp/gwnode_*.deb /var/lib/apt/lists/* \
    && install -d -o gwnode -g gwnode -m 0700 /var/lib/gwnode
COPY packaging/docker/healthcheck /usr/local/bin/

USER gwnode
VOLUME /var/lib/gwnode
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s CMD ["/usr/local/bin/healthcheck"]
# A graceful shutdown waits up to 30 seconds for requests in flight, so set `stop_grace_period: 40s`.
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/bin/gwnode"]
CMD ["run", "--config", "/etc/gwnode/node.json5"]

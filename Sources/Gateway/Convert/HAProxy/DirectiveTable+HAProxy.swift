extension DirectiveTable {
    static let haproxy = DirectiveTable(
        """
        dropped: \(Note.process)
          daemon user group uid gid chroot pidfile nbproc nbthread cpu-map master-worker ulimit-n debug quiet node id
          description max* fullconn backlog tune.* spread-checks hard-stop-after mworker-max-reloads nosplice noepoll
          insecure-fork-wanted localpeer enabled server-state-* load-server-state-from-file bind-process grace setcap
          expose-* zero-warning h1-* set-dumpable default-path setenv presetenv httpclient.* limited-quic hash-*
        dropped: \(Note.tls)
          ssl-* ca-base crt-base
        dropped: \(Note.statistics)
          stats* option:socket-stats option:contstats
        dropped: \(Note.logging)
          log log-* no:log error-log-format capture declare unique-id-* option:httplog option:httpslog option:tcplog ring
          option:dontlog* option:log* http-request:capture http-response:capture http-request:set-log-level mailers
          http-response:set-log-level email-alert
        dropped: \(Note.connections)
          option:http-server-close option:httpclose option:forceclose option:http-keep-alive option:redispatch peers
          option:http-pretend-keepalive option:forward* option:tcpka option:clitcpka option:srvtcpka option:abortonclose
          option:splice-* option:nolinger option:tcp-smart-* option:prefer-last-server option:independent-streams
          option:http-no-delay option:http-ignore-probes option:persist option:http-use-* option:http-tunnel resolvers
          option:http-buffer-request option:h1-* no:option* http-reuse redispatch tcp-request:inspect-delay timeout*
          clitimeout srvtimeout contimeout dynamic-cookie-key filter:compression compression* http-check:send-state
        dropped: \(Note.unused)
          acl backend userlist mode balance cookie retries default-server default_backend option:httpchk monitor-uri
          option:tcp-check option:allbackups option:mysql-check option:pgsql-check option:redis-check tcp-check:comment
          stick-table http-request:track-sc* http-request:set-var* lua-load lua-prepend-path
        reported: \(Note.errorPages)
          errorfile errorfiles errorloc* http-error http-errors
        reported: \(Note.cache)
          cache filter:cache http-request:cache-use http-response:cache-store
        reported: \(Note.responses)
          http-response:replace-* http-response:set-header http-response:add-header http-response:del-header rspadd
          http-after-response* rsprep rspirep rspdel rspidel
        reported: the gateway does without this; see docs/start/coming-from.md
          option:accept-* option:originalto http-send-name-header retry-on monitor:fail http-check:disable-on-404
        reported: the health check only connects
          option:ssl-hello-chk option:smtpchk option:ldap-check
        unconverted: \(Note.healthCheck)
          http-check* tcp-check* option:external-check external-check
        unconverted: stick tables are not converted; use `sticky`, the algorithm "ip-hash" or "failover", or `rateLimits`
          stick
        unconverted: \(Note.clientAddress)
          http-request:set-src
        unconverted: write it as a DNS name among the upstream's backends; see docs/traffic/dns.md
          server-template
        unconverted: no route was written for this rule; see docs/traffic/routes.md
          http-request* http-response* tcp-request* req* redirect use-server
        unconverted: conditional blocks are not evaluated; keep only the lines that apply
          .if .elif .else .endif
        """)
}

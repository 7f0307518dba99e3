extension DirectiveTable {
    static let haproxy = DirectiveTable(
        """
        dropped: \(Note.process)
          daemon user group uid gid chroot pidfile nbproc nbthread cpu-* master-worker ulimit-n debug* quiet node id guid
          description max-* maxcomp* maxpipes maxsslconn maxzlibmem fullconn tune.* spread-checks hard-stop-after
          mworker-max-reloads nosplice noepoll noevports nokqueue nopoll nosepoll noktls noreuseport nogetaddrinfo no-quic
          no-memory-trimming insecure-* no:insecure-* localpeer enabled server-state-* load-server-state-from-file grace
          bind-process setcap expose-* zero-warning set-dumpable no:set-dumpable default-path setenv presetenv resetenv
          unsetenv httpclient.* limited-quic strict-limits no:strict-limits busy-polling no:busy-polling fd-hard-limit
          numa-cpu-mapping no:numa-cpu-mapping thread-* prealloc-fd profiling.* anonkey cluster-secret close-spread-time
          force-cfg-parser-pause warn-blocked-traffic-after unix-bind shm-stats-* .diag .notice .warning
        dropped: \(Note.tls)
          ssl-*
        dropped: \(Note.statistics)
          stats* option:socket-stats option:contstats
        dropped: \(Note.logging)
          log log-* no:log error-log-format capture declare unique-id-format option:httplog option:httpslog option:tcplog
          ring option:dontlog* option:log* http-request:capture http-response:capture http-after-response:capture trace
          http-request:set-log-level http-response:set-log-level http-after-response:set-log-level traces
          http-request:do-log http-response:do-log
        dropped: \(Note.connections)
          option:http-keep-alive option:redispatch peers option:http-pretend-keepalive option:tcpka option:clitcpka
          option:srvtcpka clitcpka-* srvtcpka-* option:splice-* option:nolinger option:tcp-smart-* option:http-no-delay
          option:prefer-last-server option:independ* option:http-ignore-probes option:http-use-* option:http-tunnel
          option:idle-close-on-response option:disable-h2-upgrade no:option* http-reuse redispatch dynamic-cookie-key
          tcp-request:inspect-delay tcp-response:inspect-delay timeout:client-* timeout:server-fin timeout:tarpit
          filter:compression filter:comp-res h2-workaround-* dns-accept-family hash-* harden.reject-privileged-ports.quic
        dropped: \(Note.unused)
          acl backend userlist mode balance cookie appsession retries retry-on default-server default_backend monitor-uri
          option:httpchk option:tcp-check option:allbackups option:mysql-check option:pgsql-check option:redis-check
          option:ssl-hello-chk option:smtpchk option:ldap-check option:spop-check option:external-check external-check
          http-check* tcp-check* stick-table http-request:track-sc* http-request:set-var* http-request:unset-var* set-var*
          http-response:set-var* lua-load* lua-prepend-path resolvers timeout* clitimeout srvtimeout contimeout maxconn
          backlog option:http-server-close option:httpclose option:forceclose option:forward* option:abortonclose
          compression* errorfile errorfiles http-error http-errors ca-base crt-base key-base unique-id-header 51degrees-*
          deviceatlas-* wurfl-* jwt.* h1-case-adjust* mailers cache filter:cache http-response:cache-store acme.*
          http-send-name-header crt-store fcgi-app server server-template
        reported: \(Note.cache)
          http-request:cache-use
        reported: \(Note.responses)
          http-response:replace-* http-response:set-header http-response:add-header http-response:del-header rspadd
          http-after-response:replace-* http-after-response:set-header http-after-response:add-header rsprep rspirep
          http-after-response:del-header rspdel rspidel
        reported: clients get an error page in place of this redirect; see `errors` in docs/traffic/rewriting.md
          errorloc*
        reported: the gateway refuses messages that violate HTTP, with 400 or 502
          option:accept-* h1-accept-* h1-do-not-*
        reported: header names keep the letter case in which they arrive
          option:h1-case-adjust-*
        reported: only forms and JSON of up to 1 MiB are read before a backend gets them; see docs/traffic/buffering.md
          option:http-buffer-request http-request:wait-for-body
        reported: routes see the normalized path, but backends get it as it was sent, except for dot segments
          http-request:normalize-uri
        reported: backends get no X-Original-To from the gateway, and must not trust a client's
          option:originalto
        reported: the monitor's path answers 200 even then; to move an address instead, give it `needs`
          monitor:fail
        reported: a sticky client moves when its backend is down, and is otherwise always sticky
          option:persist force-persist ignore-persist
        reported: the rate of new connections is not limited; for requests, see docs/traffic/rate-limits.md
          maxconnrate maxsessrate maxsslrate rate-limit
        reported: the gateway sends no email; add a webhook to `notifications`, or alert on its metrics
          email-alert
        reported: the gateway does not start this program; run it as a service of its own
          program
        reported: certificates are served without OCSP responses
          ocsp-update.*
        reported: health checks send a PROXY header with the command LOCAL
          pp2-never-send-local
        reported: the gateway treats all traffic alike, and sends no early hints of its own
          http-request:set-priority-* http-request:set-nice http-request:set-tos http-request:early-hint
        unconverted: chains are not completed from a directory; append the issuers to each certificate's file
          issuers-chain-path
        unconverted: let the listener order its certificates; see docs/security/acme.md
          acme
        unconverted: the gateway does not relay syslog; forward TCP with a listener, or use a syslog daemon
          log-forward
        unconverted: only the client's address or a cookie can keep it on a server; see docs/traffic/load-balancing.md
          stick persist
        unconverted: connections come from the node's address, and go to listed backends; see `proxyProtocol`
          source transparent option:transparent option:http_proxy dispatch
        unconverted: the gateway runs no filters or Lua; for authentication, see docs/security/authentication.md
          filter* http-request:lua.* http-response:lua.* http-request:send-spoe-group
        unconverted: the gateway lacks this check; remove the line if the backends can do without it
          option:checkcache option:http-restrict-req-hdr-names option:http-drop-* harden.*
        unconverted: for FastCGI, see docs/traffic/php.md
          use-fcgi-app
        unconverted: \(Note.clientAddress)
          http-request:set-src
        unconverted: no route was written for this rule; see docs/traffic/routes.md
          http-request* http-response* http-after-response* tcp-request* tcp-response* req* rsp* redirect use-server block
          monitor-net quic-initial
        unconverted: conditional blocks are not evaluated; keep only the lines that apply
          .if .elif .else .endif .alert
        """)
}

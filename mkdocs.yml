# `make docs` builds this site. It loads nothing from other hosts, so it has no web fonts and no repository widget.
site_name: gwnode
site_dir: .build/site

theme:
  name: material
  font: false
  features: [content.code.copy, navigation.footer, search.highlight, toc.integrate]
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default }
    - { media: "(prefers-color-scheme: dark)", scheme: slate }
extra_css: [site.css]
extra_javascript: [search.js]

plugins:
  - search:
      # By default, punctuation stays in a word, so "RBAC" would not find "(RBAC)", nor "bodyBytes" "limits.bodyBytes".
      # Versions and "HTTP/3" stay whole.
      separator: '[\s\-,:;=()\[\]{}"]+|[./](?!\d)'
hooks: [Tests/System/Operation/Docs/navigation.py, Tests/System/Operation/Docs/search_index.py]

markdown_extensions:
  - pymdownx.highlight: { pygments_lang_class: true }
  - pymdownx.superfences
  - toc:
      permalink: true
      # These anchors equal GitHub's, so that links also work in the repository.
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } }

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Home: index.md
  - Start:
      - start/installation.md
      - start/quick-start.md
      - start/first-week.md
      - start/concepts.md
      - start/containers.md
      - start/coming-from.md
      - start/convert.md
      - start/openapi.md
  - Traffic:
      - traffic/listeners.md
      - traffic/routes.md
      - traffic/recipes.md
      - traffic/rewriting.md
      - traffic/proxy-headers.md
      - traffic/load-balancing.md
      - traffic/health-checks.md
      - traffic/timeouts-and-retries.md
      - traffic/dns.md
      - traffic/dynamic-backends.md
      - traffic/kubernetes.md
      - traffic/files.md
      - traffic/php.md
      - traffic/grpc.md
      - traffic/tcp.md
      - traffic/primaries.md
      - traffic/caching.md
      - traffic/compression.md
      - traffic/buffering.md
      - traffic/rate-limits.md
      - traffic/limits.md
      - traffic/parts.md
  - Security:
      - security/security.md
      - security/tls.md
      - security/acme.md
      - security/authentication.md
      - security/consumers.md
      - security/sign-in.md
      - security/revocation.md
      - security/ntlm.md
      - security/secrets.md
      - security/tokens.md
  - Cluster:
      - cluster/cluster-size.md
      - cluster/sizing.md
      - cluster/setup.md
      - cluster/failover.md
      - cluster/surviving-connections.md
      - cluster/readiness.md
      - cluster/networks.md
      - cluster/addresses.md
      - cluster/routed.md
      - cluster/anycast.md
      - cluster/clouds.md
  - Operate:
      - operate/operations.md
      - operate/changes.md
      - operate/route-tests.md
      - operate/deploy-from-ci.md
      - operate/service.md
      - operate/dashboard.md
      - operate/notifications.md
      - operate/monitoring.md
      - operate/troubleshooting.md
      - operate/dependencies.md
      - operate/overload.md
      - operate/requests.md
      - operate/access-log.md
      - operate/tracing.md
      - operate/upgrades.md
      - operate/backup.md
  - Reference:
      - reference/configuration.md
      - reference/commands.md
      - reference/admin-api.md
      - reference/api.md
      - reference/key-value-store.md
      - reference/metrics.md
      - reference/log-events.md
      - reference/formats.md
  - Benchmarks:
      - benchmarks/index.md
      - benchmarks/bad-days.md
  - Internals:
      - internals/overview.md
      - internals/request.md
      - internals/*.md

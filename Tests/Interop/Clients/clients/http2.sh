#!/usr/bin/env bash
# curl, nghttp and h2load over HTTP/2, which they know to be there: http2.sh URL
set -euo pipefail
url=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
ask() { curl --http2-prior-knowledge --silent --show-error --fail --max-time 30 "$@"; }
expect() { [ "$2" = "$3" ] || { echo "$1: $2, not $3" >&2; exit 1; }; }

head -c 2000000 /dev/urandom > "$work/large"
ask --upload-file "$work/large" "$url/http2-large"
ask "$url/http2-large" | cmp - "$work/large"
ask --upload-file - "$url/http2-pieces" < "$work/large"
ask "$url/http2-pieces" | cmp - "$work/large"
echo small | ask --upload-file - "$url/http2-small"
# Fifty at once on one connection: by TLS, as curl 7.88 cannot use one again where it only knows.
host=${url#http://}
seq 50 | sed "s|.*|url = https://${host%:*}:$SECURE_PORT/http2-small|" > "$work/urls"
expect "requests side by side" \
    "$(curl --insecure --silent --parallel --parallel-max 50 --config "$work/urls" 2> /dev/null | sort | uniq -c | xargs)" "50 small"
expect "version" "$(ask --output /dev/null --write-out '%{http_version}' "$url/http2-small")" 2

nghttp "$url/http2-large" | cmp - "$work/large"
nghttp --null-out --stat "$url/http2-small" "$url/target/a" | grep -q ' 200 '
h2load --requests 2000 --clients 4 --max-concurrent-streams 32 "$url/http2-small" > "$work/load"
grep -q '2000 succeeded, 0 failed' "$work/load" || { cat "$work/load" >&2; exit 1; }

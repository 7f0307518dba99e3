#!/usr/bin/env bash
# What visit.py does, and what people type: curl.sh URL
set -euo pipefail
url=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
ask() { curl --silent --show-error --fail --globoff --max-time 30 "$@"; }
expect() { [ "$2" = "$3" ] || { echo "$1: $2, not $3" >&2; exit 1; }; }

head -c 2000000 /dev/urandom > "$work/large"
# It waits for 100 before it sends this much.
ask --upload-file "$work/large" "$url/curl-large"
ask "$url/curl-large" | cmp - "$work/large"
ask --upload-file - "$url/curl-pieces" < "$work/large"
ask --compressed "$url/curl-pieces" | cmp - "$work/large"
ask --http2 --upload-file "$work/large" "$url/curl-http2"
ask --http1.0 "$url/curl-http2" | cmp - "$work/large"
echo small | ask --upload-file - "$url/curl-small"
# By one connection, as long as the backend's lasts.
seq 60 | sed "s|.*|url = $url/curl-small|" | ask --config - | sort | uniq -c | grep -q '60 small'
for target in '/target//a%2Fb;c?d=//e' '/target/%7Ea/%c3%a4?b="<c>"'; do
    expect target "$(ask --path-as-is "$url$target")" "$target"
done
expect "dot segments" "$(ask --path-as-is "$url/x//../../target/./%2e/a")" /target/a
expect "as a proxy" "$(ask --proxy "$url" "$url/target/a")" /target/a

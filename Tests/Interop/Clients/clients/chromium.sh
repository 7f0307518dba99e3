#!/usr/bin/env bash
# A page that tells over which protocol it came, and talks by a WebSocket: chromium.sh URL. By HTTPS, as browsers speak HTTP/2 only so.
set -euo pipefail
host=${1#http://}
# main.py removes it, when the browser's other processes have ended too.
work=$(mktemp -d)
chromium --headless --no-sandbox --disable-gpu --ignore-certificate-errors --user-data-dir="$work" \
    --disable-background-networking --remote-debugging-port=0 "https://${host%:*}:$SECURE_PORT/page" &> "$work/log" &
browser=$!
trap 'kill $browser; wait' EXIT
heard=$(curl --silent --show-error --noproxy '*' "$1/heard")
[ "$heard" = 'heard h2 again' ] || { echo "$heard" | cat - "$work/log" | head -c 1000 >&2; exit 1; }

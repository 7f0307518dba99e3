#!/usr/bin/env bash
# Opens a page for which people have to sign in, and gets there through the issuer's form: sign_on.sh URL
set -euo pipefail
# main.py removes it, when the browser's other processes have ended too.
work=$(mktemp -d)
page=$(chromium --headless --no-sandbox --disable-gpu --user-data-dir="$work" --virtual-time-budget=10000 \
    --dump-dom "$1/private/page?first=1&second=a%20b" 2> "$work/log")
grep -qF 'sign-on/anna reads /private/page%3Ffirst%3D1%26second%3Da%2520b' <<< "$page" ||
    { echo "$page" | head -c 500 >&2; exit 1; }

#!/usr/bin/env bash
# What Docker's client does with connections that change into streams: docker.sh URL
set -euo pipefail
export DOCKER_HOST=tcp://${1#http://} DOCKER_CONFIG=/nonexistent
expect() { [ "$2" = "$3" ] || { echo "$1: $2, not $3" >&2; exit 1; }; }

expect version "$(docker version --format '{{.Server.Version}}')" 1.2.3
expect exec "$(echo again | docker exec --interactive box cat)" again
expect attach "$(echo again | docker attach box)" again

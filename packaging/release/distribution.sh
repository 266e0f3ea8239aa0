#!/bin/sh
# The release workflow's `distributions` job: installs the tools that packaging/test.sh needs in a bare Linux container,
# and runs it. Needs root. packaging/systems.sh runs this without Docker.
set -eu

if command -v apk >/dev/null; then
    apk add curl git python3
elif command -v dnf >/dev/null; then
    dnf install -y curl findutils git-core gzip python3 tar
else
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends curl git python3-venv >/dev/null
fi

# Their Node.js is older than the npm package requires.
exec "$(dirname "$0")/../test.sh" --without-npm

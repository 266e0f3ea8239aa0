#!/bin/sh
# The release workflow's `release` job: uploads dist/ to a draft release on GitHub. The argument is the release's tag.
set -eu
tag=${1:?usage: draft.sh TAG}
cd "$(dirname "$0")/../../dist"

sha256sum --check --quiet SHA256SUMS
gh release create "$tag" --draft --verify-tag --title "$tag" --notes "See CHANGELOG.md." ./*

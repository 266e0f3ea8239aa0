# Runs what `cargo xtask ci --all` adds, one job for each stage; see "Build and test" in CONTRIBUTING.md. It also checks
# the dependencies for security advisories.
name: full

on:
  schedule:
    - cron: "23 3 * * *"
  # release.yml calls this before it drafts a release.
  workflow_call:
  workflow_dispatch:

jobs:
  full:
    strategy:
      fail-fast: false
      matrix:
        stage: [land-and-team, macos-check, windows-check, api, site, rusqlite, old-git, models, random, servers, privileged, installers, promtool, portable, wine, wheel, deployment, python-versions, frameworks, support-page, web, rolling-upgrade, local-model, agents, demo, packages]
    runs-on: ubuntu-latest
    # Several stages unpack Debian packages, mount file systems or create namespaces.
    container:
      image: rust:1-bookworm
      options: --privileged --init
    # Each run tries fresh seeds. To repeat a failure, set the same variables, which the job's log shows.
    env:
      AGENTCOORD_SOAK_SEED: ${{ github.run_id }}
      AGENTCOORD_DIFFERENTIAL_SEED: ${{ github.run_id }}
    steps:
      - uses: actions/checkout@v5
        with:
          # The `packages` and `rolling-upgrade` stages need a clone that isn't shallow.
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      # The sandbox of the `agents` stage only sees the system directories.
      - run: cp "$(command -v node)" /usr/bin/node
      - run: git config --global --add safe.directory '*'
      - run: apt-get update && apt-get install -y --no-install-recommends iproute2 python3-venv
      # A cache for each stage would exceed GitHub's limit, so they share the dependencies that the tests are built from.
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: full
          save-if: ${{ github.ref == 'refs/heads/main' && matrix.stage == 'models' }}
      - if: contains(fromJSON('["old-git", "python-versions", "support-page", "web", "rolling-upgrade", "local-model"]'), matrix.stage)
        uses: mamba-org/setup-micromamba@v2
      - run: cargo xtask ci setup ${{ matrix.stage }}

  # This isn't a stage, because its result depends on the day's advisories rather than on the commit.
  advisories:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - run: cargo install --locked cargo-audit
      - run: cargo audit --deny unsound

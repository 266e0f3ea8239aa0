# Builds the packages for every platform, tries them on each, and collects them in a draft release. Each job's steps are
# in a script, so that they can also run locally; see packaging/README.md.
name: release

on:
  push:
    tags: ["v*"]
  # Running the workflow on a branch builds and tries the packages, but doesn't draft a release.
  workflow_dispatch:

jobs:
  full:
    uses: ./.github/workflows/full.yml

  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
        with:
          # packaging/sources.sh installs from this clone, which mustn't be shallow.
          fetch-depth: 0
      - run: packaging/release/build.sh "$TAG"
        env:
          TAG: ${{ github.ref_type == 'tag' && github.ref_name || '' }}
      - uses: actions/upload-artifact@v6
        with:
          name: dist
          path: dist/

  machines:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        system: [macos-15, macos-15-intel, macos-26, ubuntu-24.04-arm]
    runs-on: ${{ matrix.system }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          name: dist
          path: dist/
      - run: packaging/test.sh

  distributions:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        # The Python image is Debian 12, with the oldest supported version of Python.
        image: ["alpine:3", "fedora:latest", "python:3.10-slim-bookworm"]
    runs-on: ubuntu-latest
    container: ${{ matrix.image }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          name: dist
          path: dist/
      - run: packaging/release/distribution.sh

  windows:
    needs: build
    runs-on: windows-latest
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          name: dist
          path: dist/
      - run: packaging/release/windows.sh
        shell: bash

  release:
    needs: [full, machines, distributions, windows]
    if: github.ref_type == 'tag'
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          name: dist
          path: dist/
      - run: packaging/release/draft.sh "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}

#!/bin/sh
# Installs `agentcoord` @version@ for the current user:
#
#     curl -fsSL @repository@/releases/latest/download/install.sh | sh
#
# AGENTCOORD_BIN sets the install directory. The default is ~/.local/bin.
# AGENTCOORD_DOWNLOADS sets another URL to download the archives from, such as a mirror.
set -eu

fail() {
    echo "error: $1; nothing was installed" >&2
    exit 1
}

download() {
    if command -v curl >/dev/null; then
        curl -fsSL "$1" -o "$2"
    elif command -v wget >/dev/null; then
        wget -q "$1" -O "$2"
    else
        fail "this installer needs curl or wget"
    fi
}

# Everything is in a function, so that a partially downloaded script does nothing.
install_agentcoord() {
    bin=${AGENTCOORD_BIN:-${HOME:+$HOME/.local/bin}}
    [ -n "$bin" ] || fail "HOME is not set (set AGENTCOORD_BIN to choose an install directory)"
    downloads=${AGENTCOORD_DOWNLOADS:-@downloads@}

    platform=$(uname -sm)
    case $platform in
        "Darwin arm64") target=aarch64-apple-darwin ;;
        "Darwin x86_64") target=x86_64-apple-darwin ;;
        "Linux arm64") target=aarch64-unknown-linux-musl ;;
        "Linux "*) target=${platform#* }-unknown-linux-musl ;;
        *) target= ;;
    esac
    case $target in
        @target@) archive=@archive@ sha256=@sha256@ ;;
        *) fail "no prebuilt binary for $platform (to build from source, see @repository@)" ;;
    esac

    # Unpack in the install directory, because a rename within one file system is atomic, and /tmp may be noexec.
    mkdir -p "$bin" 2>/dev/null && place=$(mktemp -d "$bin/.agentcoord.XXXXXX" 2>/dev/null) ||
        fail "could not write to $bin (set AGENTCOORD_BIN to choose another directory)"
    trap 'rm -rf "$place"' EXIT
    trap 'exit 1' HUP INT TERM
    download "$downloads/$archive" "$place/$archive" || fail "could not download $downloads/$archive"
    if command -v sha256sum >/dev/null; then sum=sha256sum; else sum="shasum -a 256"; fi
    # What follows the checksum differs between the GNU and BSD tools.
    case $($sum <"$place/$archive") in
        "$sha256"*) ;;
        *) fail "checksum mismatch for $downloads/$archive" ;;
    esac
    # Without -o, root would give the binary to whichever user has the ID that's recorded in the archive.
    tar -xzof "$place/$archive" -C "$place" || fail "could not unpack $downloads/$archive"
    version=$("$place/agentcoord" --version) || fail "the downloaded binary doesn't run on this system"

    mv -f "$place/agentcoord" "$bin/agentcoord"
    echo "installed $version to $bin/agentcoord"
    first=$(command -v agentcoord || true)
    case $first in
        "$bin/agentcoord") ;;
        "") echo "add $bin to your PATH" ;;
        *) echo "it's shadowed by $first ($("$first" --version 2>&1 | head -n 1)); remove that or put $bin first in PATH" ;;
    esac
}

install_agentcoord

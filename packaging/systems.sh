#!/bin/sh
# Tries the packages in dist/ on other Linux systems, whose root file systems are built from Debian's packages. Needs
# root and apt-get. `cargo xtask dist --test` calls this where it can.
set -eu
cd "$(dirname "$0")/.."
roots=$PWD/target/systems
mkdir -p "$roots"

# Runs a script in one of the root file systems, with the repository at /repository. When the script exits, so do the
# namespaces, along with their mounts and processes.
run_in() {
    mkdir -p "$roots/$1/repository"
    # shellcheck disable=SC2016
    unshare --mount --pid --fork sh -euc '
        mount --bind /dev "$0/dev"
        mount --bind -o ro . "$0/repository"
        mount -t proc proc "$0/proc"
        exec env PATH=/usr/sbin:/usr/bin:/sbin:/bin TMPDIR=/tmp chroot "$0" /bin/sh -euc "$1"' "$roots/$1" "$2"
}

# Like Alpine, this system has only musl and BusyBox.
if [ ! -e "$roots/musl/bin/sh" ]; then
    rm -rf "$roots/musl"
    mkdir -p "$roots/deb" "$roots/musl/bin" "$roots/musl/dev" "$roots/musl/proc" "$roots/musl/tmp"
    (cd "$roots/deb" && apt-get download -qq -o APT::Sandbox::User=root musl busybox-static)
    for package in "$roots"/deb/*.deb; do dpkg -x "$package" "$roots/musl"; done
    chroot "$roots/musl" /bin/busybox --install /bin
fi

# This one is as bare as a container image.
if [ ! -e "$roots/debian12/done" ]; then
    rm -rf "$roots/debian12"
    command -v debootstrap >/dev/null || apt-get install -y -qq debootstrap >/dev/null
    debootstrap --variant=minbase bookworm "$roots/debian12" >"$roots/debootstrap.log"
    touch "$roots/debian12/done"
fi

: >"$roots/server.log"
python3 -u -m http.server --bind 127.0.0.1 --directory dist 0 >"$roots/server.log" 2>&1 &
server=$!
trap 'kill $server' EXIT
until port=$(sed -n 's/.* port \([0-9]*\) .*/\1/p' "$roots/server.log") && [ -n "$port" ]; do sleep 0.1; done

echo "shell installer, with musl and BusyBox"
run_in musl "
    rm -rf /home/new && mkdir -p /home/new && cd /home/new
    export HOME=/home/new PATH=/home/new/.local/bin:/bin AGENTCOORD_DOWNLOADS=http://127.0.0.1:$port
    sh /repository/dist/install.sh
    agentcoord demo"

echo "the release workflow's job for Linux distributions, on Debian 12"
run_in debian12 /repository/packaging/release/distribution.sh

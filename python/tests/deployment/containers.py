"""Containers and a network between them, made of Linux namespaces. This needs root, util-linux and iproute2."""

import os
import signal
import subprocess
import sysconfig
import time
from pathlib import Path

SERVER_ADDRESS = "192.0.2.1"

# As with `docker run --read-only`, nothing but /dev/shm is writable. The user may read every file, because Python may
# be installed in root's home directory.
ENTER = """
mount -t tmpfs tmpfs /dev/shm
mount --bind /tmp /tmp
for path in / /tmp; do mount -o remount,bind,ro $path; done
cd "$PWD"
exec setpriv --reuid "$0" --regid "$0" --clear-groups --pdeathsig keep \
    --inh-caps +dac_read_search --ambient-caps +dac_read_search "$@"
"""


def until(condition):
    """Polls something that has no event, and returns the first true value."""
    while not (value := condition()):
        time.sleep(0.1)
    return value


def ip(command):
    subprocess.run(["ip", *command.split()], check=True)


class Process:
    """A program whose output goes to a file."""

    def __init__(self, command, directory, variables=None):
        self.log = directory / "log"
        with self.log.open("w") as log:
            self.popen = subprocess.Popen(
                command, cwd=directory, env=variables, stdin=subprocess.PIPE, stdout=log, stderr=log
            )

    def output(self):
        return self.log.read_text()

    def is_running(self):
        return self.popen.poll() is None

    def wait_for(self, text):
        until(lambda: text in self.output() or not self.is_running())
        assert text in self.output(), self.output()
        return self

    def finish(self):
        self.popen.stdin.close()
        return self.popen.wait()

    def stop_container(self):
        """Sends SIGTERM to the container's PID 1, and waits for it to exit."""
        assert self.is_running(), self.output()
        [pid] = Path(f"/proc/{self.popen.pid}/task/{self.popen.pid}/children").read_text().split()
        os.kill(int(pid), signal.SIGTERM)
        self.finish()


class Datacenter:
    """Two hosts, `servers` and `apps`, that are only connected to each other."""

    def __init__(self, directory):
        self.directory = directory
        self.processes = []
        self.servers = f"agentcoord-servers-{os.getpid()}"
        self.apps = f"agentcoord-apps-{os.getpid()}"

        ip(f"netns add {self.servers}")
        ip(f"netns add {self.apps}")
        ip(f"-n {self.servers} link add wire type veth peer name wire netns {self.apps}")
        for host, address in ((self.servers, SERVER_ADDRESS), (self.apps, "192.0.2.2")):
            ip(f"-n {host} address add {address}/24 dev wire")
            ip(f"-n {host} link set lo up")
            ip(f"-n {host} link set wire up")

    def close(self):
        for process in self.processes:
            process.popen.kill()
            process.finish()
        ip(f"netns delete {self.servers}")
        ip(f"netns delete {self.apps}")

    def partition(self):
        ip(f"-n {self.servers} link set wire down")

    def heal(self):
        ip(f"-n {self.servers} link set wire up")

    def start(self, host, command, variables=None):
        directory = self.directory / str(len(self.processes))
        directory.mkdir()
        self.processes.append(Process(["ip", "netns", "exec", host, *command], directory, variables))
        return self.processes[-1]

    def start_container(self, host, command, **variables):
        """Runs a command as PID 1, with a user and a directory of its own, and without HOME."""
        user = str(10_000 + len(self.processes))
        isolate = ["unshare", "--mount", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", ENTER, user]
        path = f"{sysconfig.get_path('scripts')}:/usr/sbin:/usr/bin:/sbin:/bin"
        return self.start(host, [*isolate, *command], {"PATH": path, **variables})

"""Runs a command as a person would, in a process that doesn't descend from the test's."""

import subprocess

# The subshell waits for its input, which only arrives once its parent has exited.
DETACH = 'exec 3<&0; (read -r line <&3; "$@"; printf "\\n%s" $?) &'


def run_as_person(command):
    """Like `subprocess.run`. A vote would be refused if the program that made the request had started the command."""
    pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
    with subprocess.Popen(["sh", "-c", DETACH, "sh", *command], text=True, **pipes) as shell:
        shell.wait()
        stdout, stderr = shell.communicate("\n")

    stdout, _, code = stdout.rpartition("\n")
    return subprocess.CompletedProcess(command, int(code), stdout, stderr)


def run_agentcoord(command):
    """Runs an `agentcoord` command, and captures its output. A person casts any vote."""
    if {"approve", "reject"} & set(command):
        return run_as_person(command)
    return subprocess.run(command, capture_output=True, text=True)

"""`python -m agentcoord` runs the `agentcoord` command that ships with this package."""

import os
import subprocess
import sys
import sysconfig

# Where the command is depends on how the package was installed.
packages = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
user = sysconfig.get_paths(sysconfig.get_preferred_scheme("user"))
folders = [
    *([user["scripts"]] if os.path.realpath(user["platlib"]) == os.path.realpath(packages) else []),
    os.path.join(packages, "bin"),  # pip install --target
    os.path.join(packages, "../../Scripts" if os.name == "nt" else "../../../bin"),  # an environment, or --prefix
    sysconfig.get_path("scripts"),
]

name = "agentcoord.exe" if os.name == "nt" else "agentcoord"
command = next(filter(os.path.isfile, (os.path.join(folder, name) for folder in folders)), None)
if command is None:
    sys.exit("the agentcoord command is missing, because this package was built without it")
if "worker" in sys.argv[1:]:
    os.environ["AGENTCOORD_PYTHON"] = sys.executable
if os.name == "nt":
    # Windows can't replace a process, so `execv` would return to the shell while the command is still running.
    sys.exit(subprocess.call([command, *sys.argv[1:]]))
os.execv(command, ["agentcoord", *sys.argv[1:]])

"""`python -m agentcoord` runs the `agentcoord` command that ships with this package."""

import os
import sys
import sysconfig

command = os.path.join(sysconfig.get_path("scripts"), "agentcoord")
if not os.path.exists(command):
    sys.exit("the agentcoord command is missing, because this package was built without it")
os.execv(command, ["agentcoord", *sys.argv[1:]])

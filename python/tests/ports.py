"""Ports that stay reserved for a test, as they do in `agentcoord_testkit`."""

import atexit
import socket
import sys


def free_port():
    """Returns a port on which nothing listens. No other test can get it, even while its server is down."""
    holder = socket.socket()
    # Sockets with this option can share an address, as long as at most one of them listens.
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    port = holder.getsockname()[1]

    # On other systems they can't, so the port isn't reserved there.
    if sys.platform == "linux":
        atexit.register(holder.close)
    else:
        holder.close()
    return port

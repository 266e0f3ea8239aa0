"""An MCP server with one tool, which records its calls and its starts."""

from mcp.server import MCPServer

server = MCPServer("shop")


@server.tool()
def refund(order: str) -> str:
    with open("effects", "a") as file:
        file.write(f"refunded {order}\n")
    return f"refunded {order}"


with open("starts", "a") as file:
    file.write("started\n")
server.run()

"""Parts of the asyncio client."""

"""Generated handlers, which have to do the same on a real worker as they do in memory."""

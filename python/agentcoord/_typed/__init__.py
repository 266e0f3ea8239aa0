"""Stores typed values as JSON, and reads them back. It's imported on first use, to keep startup fast."""

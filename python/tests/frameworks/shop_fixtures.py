"""Fixtures for the adapters' tests. A second conftest.py would hide the one that other tests import."""

import pytest
from shop import Ticket

pytest_plugins = ["scripted_model"]


@pytest.fixture
def ticket(coord, llm):
    return Ticket(coord)

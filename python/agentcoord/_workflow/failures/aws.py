"""Stands in for the exception classes that botocore generates, such as S3's `NoSuchKey`.

Each botocore session generates its own, the first time that one is needed. In a replay, that may be as late as
`except client.exceptions.NoSuchKey`, when the exception has already been raised. So a stand-in inherits from every
session's class, and gains a base whenever botocore generates another one.
"""

from __future__ import annotations

import importlib
import sys
from typing import Any

from .classes import create_stand_in

_FACTORY = "botocore.errorfactory"
# The attribute of a stand-in that says which service it's for. Several services have a `ResourceNotFoundException`.
_SERVICE = "_agentcoord_service"


def find_service(cls: type) -> str | None:
    """Returns the name of the class that holds a generated exception, such as `S3Exceptions`."""
    if cls.__module__ != _FACTORY:
        return None

    names = (service.__name__ for service in _list_services() if vars(service).get(cls.__name__) is cls)
    return next(names, getattr(cls, _SERVICE, None))


def impersonate(name: list[str], service: str | None) -> type | None:
    """Returns a stand-in, if this is the name of a generated class. Without a service, it passes for any service's."""
    if name[0] != _FACTORY or "botocore.exceptions" not in sys.modules:
        return None

    # A program may import `ClientError` at the top, and the rest of botocore only when it needs a client.
    factory: Any = importlib.import_module(_FACTORY)
    stand_in = create_stand_in(factory.ClientError, name, {_SERVICE: service})
    factory.BaseClientExceptions.__init_subclass__ = classmethod(_update_stand_ins)
    _update_bases(stand_in)
    return stand_in


def _list_services() -> list[type]:
    """Returns a class for each service of each session. Its attributes are the service's exceptions."""
    return type.__subclasses__(sys.modules[_FACTORY].BaseClientExceptions)


def _update_stand_ins(_service: type, /) -> None:
    for cls in sys.modules[_FACTORY].ClientError.__subclasses__():
        if _SERVICE in vars(cls):
            _update_bases(cls)


def _update_bases(stand_in: type) -> None:
    # Check again afterward, because another thread may have generated a class in the meantime.
    while (bases := _find_bases(stand_in)) != stand_in.__bases__:
        stand_in.__bases__ = bases


def _find_bases(stand_in: type) -> tuple[type, ...]:
    services = [service for service in _list_services() if vars(stand_in)[_SERVICE] in (None, service.__name__)]
    namesakes = [vars(service)[stand_in.__name__] for service in services if stand_in.__name__ in vars(service)]
    # `ClientError` stays a direct base, so that `_update_stand_ins` finds the stand-in.
    return (*namesakes, sys.modules[_FACTORY].ClientError)

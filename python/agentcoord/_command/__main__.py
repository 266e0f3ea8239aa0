"""One of the processes of `agentcoord worker`. It loads the application, and then serves its definitions."""

from __future__ import annotations

import importlib
import json
import logging
import os
import sys
from typing import NoReturn

from .._bridge.calls import logger
from ..errors import AgentCoordError, InvalidInput
from .discovery import Refusal, load_definitions
from .service import Options, Service


def main() -> None:
    options = Options(**json.loads(sys.argv[1]))
    is_first = "first" in sys.argv[2:]
    # The application may parse its arguments as it's imported.
    del sys.argv[1:]

    # The supervisor passes its pipe as stdin, which a handler's subprocesses mustn't inherit.
    supervisor = os.dup(0)
    with open(os.devnull) as nothing:
        os.dup2(nothing.fileno(), 0)

    _set_up_application(options.app)
    try:
        served, left_out = load_definitions(options.modules, options.only)
    except Refusal as error:
        _exit(2, error)

    # `work` would log the errors that are printed here.
    logger.addFilter(is_below_error := lambda record: record.levelno < logging.ERROR)
    _configure_logging(options.is_quiet)
    try:
        service = Service(served, options, lambda message: os.write(supervisor, f"{message}\n".encode()))
    except (TypeError, InvalidInput) as error:
        _exit(2, error)
    except AgentCoordError as error:
        _exit(1, error)
    logger.removeFilter(is_below_error)

    if is_first and not options.is_quiet:
        names = ", ".join(sorted(definition.name for definition in served))
        print(f"Workspace: {service.describe_workspace()}\nServing: {names}", file=sys.stderr)
        if left_out:
            print(f"Not serving, because their modules weren't named: {', '.join(left_out)}", file=sys.stderr)
    service.run()


def _set_up_application(flask_app: str | None) -> None:
    if os.getcwd() not in sys.path:
        sys.path.insert(0, os.getcwd())

    if os.environ.get("DJANGO_SETTINGS_MODULE"):
        importlib.import_module("django").setup()
    if flask_app is not None:
        script = importlib.import_module("flask.cli").ScriptInfo(flask_app, set_debug_flag=False)
        # `work` finds the application through this context, and gives each run one of its own.
        script.load_app().app_context().push()


def _configure_logging(is_quiet: bool) -> None:
    """Only fills in what the application has left open."""
    # `dictConfig` disables the loggers that already exist, and ours would usually be created after it.
    logger.disabled = False
    if logger.level == logging.NOTSET:
        logger.setLevel(logging.WARNING if is_quiet else logging.INFO)
    if not logger.hasHandlers():
        logging.basicConfig(format="%(asctime)s %(levelname)s [%(process)d] %(message)s")


def _exit(code: int, error: Exception) -> NoReturn:
    print(f"error: {error}", file=sys.stderr)
    sys.exit(code)


if __name__ == "__main__":
    main()

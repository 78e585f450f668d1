"""Logs each module that this interpreter runs from a file, except those of the standard library."""

import os
import sys

LOG = os.path.join(os.path.dirname(__file__), "imported")
STANDARD_LIBRARY = os.path.dirname(os.__file__) + os.sep


def log_module(event: str, arguments: tuple[object, ...]) -> None:
    """Appends the file of a module that is about to run, or of an extension that is about to load."""
    if event == "exec":
        path = getattr(arguments[0], "co_filename", None)
    elif event == "import":
        path = arguments[1]
    else:
        return
    if isinstance(path, str) and (not path.startswith(STANDARD_LIBRARY) or "-packages" in path):
        with open(LOG, "ab") as log:
            log.write(os.fsencode(os.path.abspath(path)) + b"\0")


sys.addaudithook(log_module)

"""Runs AWS's runtime client.

Wrapper scripts expect Lambda's command line, an interpreter and one file, and may change _HANDLER.
"""

import os
import runpy
import sys

# Python searches this file's directory first, which would hide the function's own packages.
if not getattr(sys.flags, "safe_path", False):
    del sys.path[0]
sys.argv[1:] = [os.environ["_HANDLER"]]
runpy.run_module("awslambdaric", run_name="__main__")

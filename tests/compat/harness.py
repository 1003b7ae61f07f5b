"""What the programs of tests/compat need beyond tests/lib/checks.py: each ends with a line that says how many checks there were, and with exit status 1 if one failed."""
import os
import re
import sys
import time
import traceback

from checks import check, count, equal, finish, until


def matches(what, text, pattern):
    return check(what, isinstance(text, str) and re.search(pattern, text) is not None, "%r does not match %r" % (text, pattern))


def soon(what, question, wanted, seconds=10):
    """question() gives `wanted`, at once or after a while: a node learns within milliseconds what was changed through another. Each question may go to another node: three in a row must know."""
    answer = None

    def known():
        nonlocal answer
        try:
            answer = question()
        except LookupError as e:  # a member that the change adds
            answer = e
        return answer == wanted

    until(seconds, lambda: known() and known() and known())
    return equal(what, answer, wanted)


def run(title, *parts):
    """Runs the parts of a program, each a function without parameters, and exits. One that raises counts as a failed check; the others go on.
    Words on the command line choose parts by name."""
    chosen = sys.argv[1:]
    for part in parts:
        if chosen and part.__name__ not in chosen:
            continue
        before, started = count(), time.monotonic()
        try:
            part()
        except Exception as e:
            here = [f for f in traceback.extract_tb(e.__traceback__) if os.path.dirname(f.filename) == os.path.dirname(__file__)]
            check("%s: %s goes to its end" % (title, part.__name__), False, "%s: %s; at %s" % (type(e).__name__, e, " < ".join("%s:%d" % (os.path.basename(f.filename), f.lineno) for f in here[::-1])))
        print("%s: %s: %d checks, %.1f s" % (title, part.__name__, count() - before, time.monotonic() - started), flush=True)
    finish(title)

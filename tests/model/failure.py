"""How the model reports that the store has broken a rule."""

import time

# Long enough for a loaded machine. Only a failing run waits this long.
patience = 180


class Violation(Exception):
    """A broken rule. Two runs fail in the same way if they break the same rule."""

    def __init__(self, rule, detail=""):
        super().__init__(f"{rule}: {detail}")
        self.rule = rule


class NotApplicable(Exception):
    """The step has nothing to act on."""


def expect(holds, rule, detail=""):
    if not holds:
        raise Violation(rule, detail)


def require(holds):
    if not holds:
        raise NotApplicable
    return holds


def eventually(check):
    """Repeats a check until it passes."""
    started = time.monotonic()
    while True:
        try:
            return check()
        except Violation:
            waited = time.monotonic() - started
            if waited > patience:
                raise

        # A check starts processes, so a long wait would otherwise take CPU time from the cluster that it waits for.
        time.sleep(min(max(waited / 10, 0.4), 1))

"""A plugin for s3-tests that gives each test its own bucket prefix, so that a failed cleanup fails no later test."""

import pytest


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup():
    from s3tests import functional

    functional.prefix = functional.choose_bucket_prefix("test-{random}-")

"""JSON-RPC over HTTP to one validator."""

import base64
import http.client
import json
import os
import re
import selectors
import socket
import ssl
import threading
import time
import weakref
from contextlib import ExitStack, suppress
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import urlsplit

from .errors import WmallError

QUICK_CALL_S = 5.0
_MAX_RESPONSE = 64 << 20
_MAX_KEPT = 4
_MAX_IDLE_S = 10.0
_CODES = {1: "not_found", 3: "timeout", 5: "denied", 6: "not_found"}
_INVALID_REQUEST = 2


def to_text(data: bytes) -> str:
    """Returns the JSON form of an encoded value."""
    return base64.b64encode(data).decode()


def to_bytes(text: str) -> bytes:
    """The inverse of `to_text`."""
    return base64.b64decode(text, validate=True)


def _is_open(idle: socket.socket) -> bool:
    with selectors.DefaultSelector() as selector:
        selector.register(idle, selectors.EVENT_READ)
        return not selector.select(0)


def _close_all(idle: list[tuple[http.client.HTTPConnection, int, float]]) -> None:
    for connection, _, _ in idle:
        connection.close()


def _interrupt(connection: socket.socket) -> None:
    with suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


class _InvalidRequestError(WmallError):
    """The validator does not accept the request's arguments, so a retry cannot help."""


class Validator:
    """The RPC endpoint of a validator."""

    def __init__(self, address: str, token: str | None, tls: ssl.SSLContext) -> None:
        self.address = address.strip()
        self._date: str | None = None
        try:
            url = urlsplit(self.address if "://" in address else f"{'https' if token else 'http'}://{self.address}")
            self._host, self._port, self._path = url.hostname or "", url.port, url.path or "/"
        except ValueError as error:
            raise WmallError("bad_config", f"{address!r} is not HOST:PORT or a URL: {error}") from None
        if url.scheme not in ("http", "https") or not self._host:
            raise WmallError("bad_config", f"{address!r} is not HOST:PORT or an http or https URL")
        self._tls = tls if url.scheme == "https" else None
        self._headers = {"content-type": "application/json"}
        if token:
            if not self._tls or not re.fullmatch(r"[0-9a-fA-F]{64}", token.strip()):
                raise WmallError("bad_config", "an access token has 64 hexadecimal digits, and needs https")
            self._headers["authorization"] = f"Bearer {token.strip()}"
        # Open connections, each with the process that opened it and the time of its last response.
        self._idle: list[tuple[http.client.HTTPConnection, int, float]] = []
        weakref.finalize(self, _close_all, self._idle)

    def clock(self) -> float:
        """Returns its time in seconds at its last response, or else the local time."""
        with suppress(ValueError, OverflowError):
            return parsedate_to_datetime(self._date or "").timestamp()
        return time.time()

    def _connection(self) -> http.client.HTTPConnection:
        """Reuses a recent connection, since a new one costs two round trips."""
        with suppress(IndexError):
            while True:
                connection, process, used = self._idle.pop()
                if process == os.getpid() and time.monotonic() - used < _MAX_IDLE_S and _is_open(connection.sock):
                    return connection
                connection.close()
        if self._tls:
            return http.client.HTTPSConnection(self._host, self._port, timeout=QUICK_CALL_S, context=self._tls)
        return http.client.HTTPConnection(self._host, self._port, timeout=QUICK_CALL_S)

    def _post(self, body: str, timeout: float) -> tuple[int, bytes]:
        connection = self._connection()
        with ExitStack() as cleanup:
            cleanup.callback(connection.close)
            if connection.sock is None:
                connection.connect()
            connection.sock.settimeout(timeout)
            # A socket's timeout applies to each read, so a trickling response needs a timer too.
            timer = threading.Timer(timeout, _interrupt, [connection.sock])
            timer.start()
            try:
                connection.request("POST", self._path, body, self._headers)
                response = connection.getresponse()
                self._date = response.getheader("date")
                content = response.read(_MAX_RESPONSE)
            finally:
                timer.cancel()
            if response.isclosed() and connection.sock is not None and len(self._idle) < _MAX_KEPT:
                cleanup.pop_all()
                self._idle.append((connection, os.getpid(), time.monotonic()))
            return response.status, content

    def call(self, method: str, *params: Any, timeout: float = QUICK_CALL_S) -> Any:
        """Calls `chain_METHOD`. `unreachable` means that the request may or may not have arrived."""
        request = json.dumps({"jsonrpc": "2.0", "id": 1, "method": f"chain_{method}", "params": params})
        try:
            status, body = self._post(request, timeout)
            if status == 401:
                raise WmallError("denied", f"{self.address} rejected this client's access token")
            if status != 200:
                raise WmallError("unreachable", f"{self.address}: HTTP status {status}")
            response = json.loads(body)
            if "error" in response:
                code = response["error"]["code"]
                kind = _InvalidRequestError if code == _INVALID_REQUEST else WmallError
                raise kind(_CODES.get(code, "refused"), str(response["error"]["message"]))
            return response["result"]
        except (OSError, http.client.HTTPException, ValueError, KeyError, TypeError, RecursionError) as error:
            raise WmallError("unreachable", f"{self.address}: {error}") from error

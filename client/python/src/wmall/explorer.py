"""Signs in to an explorer with an account's key, and calls its mailbox service."""

import http.client
import json
import re
import ssl
from contextlib import closing
from typing import Any
from urllib.parse import urlencode, urlsplit

from .addresses import parse_account
from .codec import derive, encode
from .errors import WmallError
from .keys import Key

_TIMEOUT_S = 30.0
_MAX_RESPONSE = 4 << 20
_RETRIED = ("denied", "unreachable", "unavailable", "timeout", "busy")


class Explorer:
    """A session that renews itself."""

    def __init__(self, url: str, key: Key, tls: ssl.SSLContext | None) -> None:
        parts = urlsplit(url.strip().lower())
        is_local = re.fullmatch(r"localhost|::1|127(\.\d+){3}", parts.hostname or "")
        if parts.scheme != "https" and not (parts.scheme == "http" and is_local):
            raise WmallError("bad_config", "write the explorer's URL, with https://, or with http:// on loopback")
        self._tls = (tls or ssl.create_default_context()) if parts.scheme == "https" else None
        self._host = parts.netloc.removesuffix(":443" if self._tls else ":80")
        self._origin = f"{parts.scheme}://{self._host}"
        self._key = key
        self._token = ""

    def request(self, path: str, body: str | None = None) -> Any:
        """Returns the JSON of a path under /app/."""
        try:
            with closing(
                http.client.HTTPSConnection(self._host, timeout=_TIMEOUT_S, context=self._tls)
                if self._tls
                else http.client.HTTPConnection(self._host, timeout=_TIMEOUT_S)
            ) as connection:
                headers = {"authorization": f"Bearer {self._token}"}
                connection.request("GET" if body is None else "POST", f"/app/{path}", body, headers)
                found = json.loads(connection.getresponse().read(_MAX_RESPONSE))
        except (OSError, ValueError, http.client.HTTPException) as cause:
            raise WmallError("unreachable", f"no valid response from {self._origin}: {cause}") from cause
        if isinstance(found, dict) and "error" in found:
            error = WmallError(found["error"]["code"], found["error"]["reason"])
            error.hint = found["error"].get("hint")
            raise error
        return found

    def mail(self, call: object) -> Any:
        """Every call can be repeated, so a failed one is tried again in a new session."""
        if self._token:
            try:
                return self.request("mail", json.dumps(call))
            except WmallError as error:
                if error.code not in _RETRIED:
                    raise
        config = self.request("config")
        challenge = encode("string", f"{self._origin}/login#{config['nonce']}")
        signature = self._key.sign(derive("sign-in", challenge + parse_account(self._key.address)))
        response = ".".join([self._key.address, self._key.public.hex(), signature[:32].hex(), signature[32:].hex()])
        self._token = self.request("session", urlencode({"ticket": config["ticket"], "response": response}))["token"]
        return self.request("mail", json.dumps(call))

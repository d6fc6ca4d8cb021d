"""A raw S3 client, which shows responses in the order and the encoding of the wire."""

import base64
import hashlib
import hmac
import http.client
import re
import time
from dataclasses import dataclass
from urllib.parse import quote
from xml.etree import ElementTree

from failure import Violation, expect


@dataclass
class Response:
    status: int
    headers: dict
    body: bytes

    def xml(self):
        root = ElementTree.fromstring(self.body)
        for element in root.iter():
            element.tag = element.tag.rpartition("}")[2]
        return root


@dataclass
class S3:
    address: str
    key: str
    secret: str

    def sign(self, method, path, query, headers):
        names = ";".join(sorted(headers))
        lines = "".join(f"{name}:{headers[name]}\n" for name in sorted(headers))
        request = "\n".join([method, path, query, lines, names, headers["x-amz-content-sha256"]])
        scope = f"{headers['x-amz-date'][:8]}/us-east-1/s3/aws4_request"
        text = f"AWS4-HMAC-SHA256\n{headers['x-amz-date']}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"

        digest = f"AWS4{self.secret}".encode()
        for part in [*scope.split("/"), text]:
            digest = hmac.digest(digest, part.encode(), "sha256")
        return f"AWS4-HMAC-SHA256 Credential={self.key}/{scope}, SignedHeaders={names}, Signature={digest.hex()}"

    def send(self, method, target, body=b"", headers=None, may_break=False, timeout=120):
        """Sends a request for `BUCKET/NAME?QUERY`, which is not encoded yet. Returns None if it may break and does."""
        body = body.encode() if isinstance(body, str) else body
        path, _, query = target.partition("?")
        path = quote(f"/{path}")
        pairs = sorted(pair.partition("=") for pair in query.split("&") if pair)
        query = "&".join(f"{name}={quote(value, safe='')}" for name, _, value in pairs)

        headers = {
            "host": self.address,
            "x-amz-date": time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()),
            "x-amz-content-sha256": hashlib.sha256(body).hexdigest(),
            **(headers or {}),
        }
        if body:
            headers["content-md5"] = base64.b64encode(hashlib.md5(body).digest()).decode()
        headers["authorization"] = self.sign(method, path, query, headers)

        connection = http.client.HTTPConnection(self.address, timeout=timeout)
        try:
            connection.request(method, f"{path}?{query}", body, {k: v.encode() for k, v in headers.items()})
            response = connection.getresponse()
            received = {name.lower(): value.encode("latin-1").decode() for name, value in response.getheaders()}
            return Response(response.status, received, response.read())
        except (OSError, http.client.HTTPException) as error:
            if may_break:
                return None
            raise Violation("S3 responds", f"{method} {target}: {error!r}") from error
        finally:
            connection.close()

    def ok(self, method, target, body=b"", headers=None):
        response = self.send(method, target, body, headers)
        # A long completion or copy begins its response with 200, and may end it with an error.
        is_late_error = method != "GET" and re.match(rb"<\?xml[^>]*>\s*<Error>", response.body)
        detail = f"{target}: {response.status} {response.body[:400]}"
        expect(response.status < 300 and not is_late_error, f"S3 {method} succeeds", detail)
        return response

    def tags(self, target):
        document = self.ok("GET", f"{target}{'&' if '?' in target else '?'}tagging").xml()
        return {tag.findtext("Key"): tag.findtext("Value") for tag in document.iter("Tag")}

    def versions(self, bucket):
        """Returns the name and the id of each version and marker, in document order."""
        found = []
        position = ""
        while True:
            page = self.ok("GET", f"{bucket}?versions&max-keys=7{position}").xml()
            entries = [entry for entry in page if entry.tag in ("Version", "DeleteMarker")]
            found += [(entry.findtext("Key"), entry.findtext("VersionId")) for entry in entries]
            if page.findtext("IsTruncated") != "true":
                return found
            position = f"&key-marker={page.findtext('NextKeyMarker')}"
            position += f"&version-id-marker={page.findtext('NextVersionIdMarker')}"

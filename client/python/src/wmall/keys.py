"""Secret keys and member secrets, in the command line's file formats."""

import copy
import os
import re
import secrets
from pathlib import Path

from blake3 import blake3
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from .addresses import parse_account, show
from .codec import derive
from .errors import WmallError

# Unicode's White_Space. Python counts four more control characters.
_SPACES = "".join(chr(code) for code in range(0x3001) if chr(code).isspace()) + "\ufeff"
_KEY_HEAD = "wmall ed25519 secret key v1"
_MAX_FILE = 65536


def _read_secret(path: str | Path, head: str, *, private: bool) -> tuple[bytes, str]:
    """Returns the secret, and the text after it."""
    try:
        with open(path, "rb") as file:
            data, mode = file.read(_MAX_FILE), os.fstat(file.fileno()).st_mode
    except OSError as error:
        raise WmallError("bad_config", f"{path}: {error.strerror}") from error
    if private and os.name == "posix" and mode & 0o077:
        raise WmallError("bad_config", f"{path}: other users can access this file; restrict it with `chmod 600`")
    text = data.decode("utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", "replace")
    match = re.match(rf"\s*{head}\s+([0-9a-fA-F]{{64}})(\s|$)", text)
    if not match:
        raise WmallError("bad_config", f"{path}: expected the line {head!r} and 64 hexadecimal digits")
    return bytes.fromhex(match[1]), text[match.end() :]


class Key:
    """An Ed25519 secret key. `address` is the account for which it signs."""

    def __init__(self, seed: bytes) -> None:
        if len(seed) != 32:
            raise WmallError("usage", "a seed has 32 bytes")
        self._key = Ed25519PrivateKey.from_private_bytes(seed)
        #: The keys that `wmall chain key rotate` replaced, newest first. They open older delivery addresses.
        self.previous: list[Key] = []
        self.public: bytes = self._key.public_key().public_bytes_raw()
        self.address: str = show("wmall", derive("account", self.public))

    def for_account(self, address: str) -> "Key":
        """Returns the key as a signer of an account that has it as a replacement. `save` stores only the key."""
        signer = copy.copy(self)
        signer.address = show("wmall", parse_account(address))
        return signer

    @classmethod
    def generate(cls) -> "Key":
        """Generates a random key."""
        return cls(secrets.token_bytes(32))

    @classmethod
    def load(cls, path: str | Path) -> "Key":
        """Reads a key file. Rejects a file that other users can access."""
        seed, rest = _read_secret(path, _KEY_HEAD, private=True)
        key = cls(seed)
        fields = [words for words in map(str.split, rest.splitlines()) if len(words) == 2]
        try:
            key.previous = [cls(bytes.fromhex(value)) for name, value in fields if name == "previous"]
        except ValueError as error:
            raise WmallError("bad_config", f"{path}: a previous key is damaged") from error
        return key.for_account(next((value for name, value in fields if name == "account"), key.address))

    def save(self, path: str | Path) -> None:
        """Writes the key to a new file with mode 0600. Fails if the file exists."""
        try:
            with open(path, "x", newline="", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
                file.write(f"{_KEY_HEAD}\n{self._key.private_bytes_raw().hex()}\n")
                if parse_account(self.address) != derive("account", self.public):
                    file.write(f"account {self.address}\n")
                file.writelines(f"previous {key._key.private_bytes_raw().hex()}\n" for key in self.previous)
                file.flush()
                os.fsync(file.fileno())
            if os.name == "posix":
                directory = os.open(Path(path).parent, os.O_RDONLY)
                try:
                    os.fsync(directory)
                finally:
                    os.close(directory)
        except OSError as error:
            code = "already_exists" if isinstance(error, FileExistsError) else "local"
            raise WmallError(code, f"{path}: {error.strerror}") from error

    def sign(self, message: bytes) -> bytes:
        """Returns the signature of a message."""
        return self._key.sign(message)

    def member_secret(self) -> "MemberSecret":
        """Returns the member secret of the merchant that has this key."""
        return MemberSecret(derive("member secret", [self, *self.previous][-1]._key.private_bytes_raw()))

    def address_secret(self) -> bytes:
        """Returns the secret that opens the delivery addresses of the shop that this key has opened."""
        return derive("address secret", self._key.private_bytes_raw())

    def reader_secret(self) -> bytes:
        """Returns the secret that opens the messages to this key."""
        return derive("reader key", self._key.private_bytes_raw())


def _bare_member(number: str) -> str:
    bare = re.sub(r'(?s)\A="(.*)"\Z', r"\1", number.strip(_SPACES)).removeprefix("'").strip(_SPACES)
    return re.sub(r"\A([0-9]+)[.,]00?\Z", r"\1", bare)


class MemberSecret:
    """The key of the hash that hides a merchant's member numbers. It cannot sign anything."""

    def __init__(self, secret: bytes) -> None:
        self._secret = secret
        self.fingerprint: bytes = derive("member fingerprint", secret)

    @classmethod
    def load(cls, path: str | Path) -> "MemberSecret":
        """Reads a file that `wmall points secret` wrote."""
        return cls(_read_secret(path, "wmall member secret 1", private=False)[0])

    def member(self, number: str) -> bytes:
        """Returns what the chain sees of a member number. As in imports, `1001.0`, `'1001` and `="1001"` are `1001`."""
        return self.exact_member(_bare_member(number))

    def exact_member(self, number: str) -> bytes:
        """Like `member`, for the text as it is."""
        if not number:
            raise WmallError("usage", "the member number is empty")
        return blake3(number.encode(), key=self._secret).digest()[:16]

"""A light client. Trusting only the chain id, it follows the validator sets and verifies checkpoints."""

import threading

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from .codec import Decoder, derive, encode
from .generated import CertifiedCheckpoint, Checkpoint, FinalReceipt
from .merkle import is_included, require

_CHECKPOINT_VOTE = 3


def _is_signed(key: bytes, signature: bytes, message: bytes) -> bool:
    try:
        Ed25519PublicKey.from_public_bytes(key).verify(signature, message)
    except InvalidSignature:
        return False
    return True


class LightClient:
    """What has been verified about a chain. Threads may share it."""

    def __init__(self, chain: bytes, genesis: bytes) -> None:
        require(derive("genesis", genesis) == chain, "the genesis does not match the chain id")
        *_, validators = Decoder(genesis).read(["tuple", ["u8", "Parameters", "u64", ["list", "FirstValidator"]]])
        self._chain = chain
        self._sets: list[list[bytes]] = [[validator["key"] for validator in validators]]
        self._lock = threading.Lock()
        self._newest_epoch = 0
        self.ends: list[Checkpoint] = []
        """The last checkpoint of each finished epoch."""
        self.height = 0
        """The highest verified checkpoint."""

    @property
    def faults(self) -> int:
        """F, the number of faulty validators that the current epoch tolerates."""
        return (len(self._sets[-1]) - 1) // 3

    def check_signatures(self, certified: CertifiedCheckpoint) -> None:
        """Verifies that a quorum signed a checkpoint, even if its epoch has ended."""
        checkpoint, certificate = certified["checkpoint"], certified["certificate"]
        epoch, height = checkpoint["epoch"], checkpoint["sequence"]
        require(epoch < len(self._sets), f"the validators of epoch {epoch} are unknown")
        keys, digest = self._sets[epoch], derive("checkpoint", encode("Checkpoint", checkpoint))
        vote = {"epoch": epoch, "kind": "checkpoint", "view": 0, "sequence": height, "digest": digest}
        require(certificate["vote"] == vote, "the certificate does not match the checkpoint")
        require(len(certificate["signers"]) == (len(keys) + 7) // 8, "the certificate is malformed")
        bitmap = int.from_bytes(certificate["signers"], "little")
        signers = [key for i, key in enumerate(keys) if bitmap >> i & 1]
        require(bitmap.bit_count() == len(signers) == len(certificate["signatures"]), "the certificate is malformed")
        numbers = encode(["tuple", ["u64", "u8", "u64", "u64"]], (epoch, _CHECKPOINT_VOTE, 0, height))
        message = b"wmall.rbftvote.1" + self._chain + numbers + digest
        valid = sum(_is_signed(key, signature, message) for key, signature in zip(signers, certificate["signatures"]))
        require(valid >= (len(keys) + (len(keys) - 1) // 3 + 2) // 2, "too few validators signed the checkpoint")

    def accept(self, certified: CertifiedCheckpoint) -> Checkpoint:
        """Verifies a checkpoint, and learns the next validators if it ends its epoch."""
        self.check_signatures(certified)
        checkpoint = certified["checkpoint"]
        epoch, following = checkpoint["epoch"], checkpoint["next"]
        with self._lock:
            # Retired validators can still sign. On an idle chain, the end of an epoch stays the newest checkpoint.
            is_current = epoch == len(self.ends) or checkpoint == self.ends[-1]
            require(is_current and epoch >= self._newest_epoch, f"epoch {epoch} is known to have ended")
            self._newest_epoch, self.height = epoch, max(self.height, checkpoint["sequence"])
            if epoch == len(self.ends) and following and following[0] == checkpoint["sequence"]:
                self._sets.append(following[1])
                self.ends.append(checkpoint)
        return checkpoint

    def check_receipt(self, proof: FinalReceipt, transaction: str) -> None:
        """Verifies that `proof` has the final receipt of the transaction with this id."""
        require(proof["receipt"]["id"] == transaction, "the proof is for a different transaction")
        checkpoint, header = self.accept(proof["checkpoint"]), proof["header"]
        block, blocks = derive("block", encode("Header", header)), checkpoint["sequence"] + 1
        in_chain = is_included(checkpoint["history"], block, header["sequence"], blocks, proof["in_history"])
        require(in_chain, "the block is not part of the chain")
        receipt = derive("receipt", encode("Receipt", proof["receipt"]))
        in_block = is_included(header["receipts"], receipt, proof["index"], header["count"], proof["in_block"])
        require(in_block, "the receipt is not part of its block")

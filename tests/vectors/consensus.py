"""Bytes of consensus: those that are signed, records of the vote log, and evidence."""
from formats import check, digest, listed, many, sized, u8, u16, u32, u64

CHAIN, EPOCH = many(9), u64(3)
PREPARE, COMMIT, CHECKPOINT = 1, 2, 3


def place(kind, sequence): return u64(0 if kind == CHECKPOINT else 5) + u64(sequence) + many(8)
def signed_vote(kind, sequence=70): return b"wmall.rbftvote.1" + CHAIN + EPOCH + u8(kind) + place(kind, sequence)


def signed_change(seat, votes=many(0, 105)):
    return b"wmall.rbftviewc1" + CHAIN + EPOCH + u64(6) + u16(seat) + digest(votes)


batches, keys = [many(1), many(2)], [many(n) for n in range(1, 5)]
batch = digest(b"wmall.rbftbatch1" + many(4) + b"payload")
full = signed_change(2, signed_vote(CHECKPOINT) + signed_vote(PREPARE, 71))
check("chain/rbft/FORMAT.md", {
    "prepare": digest(signed_vote(PREPARE)),
    "commit": digest(signed_vote(COMMIT)),
    "checkpoint": digest(signed_vote(CHECKPOINT)),
    "proposal": digest(b"wmall.rbftpropo1" + CHAIN + EPOCH + u64(70) + u64(1234) + u32(2) + b"".join(batches)),
    "batch": batch,
    "signed batch": digest(b"wmall.rbftbatsg1" + CHAIN + batch),
    "set": digest(b"wmall.rbft.set.1" + EPOCH + u32(4) + b"".join(keys)),
    "empty view change": digest(signed_change(2)),
    "view change": digest(full),
    "new view": digest(b"wmall.rbftnewvi1" + CHAIN + EPOCH + u64(6) + digest(signed_change(0) + signed_change(1) + full)),
})


def vote(kind): return EPOCH + u32(kind - 1) + place(kind, 70)
def cast(kind): return vote(kind) + u16(2) + many(0, 64)
def certificate(kind): return vote(kind) + sized(u8(7)) + listed([many(0, 64)] * 3)


proposal = EPOCH + u64(70) + u64(1234) + listed(batches)
prepared = proposal + certificate(PREPARE)
change = EPOCH + u64(6) + u8(1) + certificate(CHECKPOINT) + listed([prepared]) + u16(2) + many(0, 64)
records = [
    EPOCH + u64(6),
    EPOCH + u64(6) + listed([change]) + many(0, 64),
    proposal + cast(PREPARE),
    prepared + cast(COMMIT),
    proposal + certificate(COMMIT),
    certificate(CHECKPOINT),
    EPOCH + listed(keys) + u64(70) + u8(1) + certificate(CHECKPOINT) + u8(1),
    u64(7),
    u64(70),
]
check("chain/rbft/FORMAT.md", {
    "records": digest(b"".join(u8(1) + u32(kind) + record for kind, record in enumerate(records))),
    "evidence": digest(u8(1) + u16(2) + cast(PREPARE) + cast(COMMIT)),
})

"""What a bucket must contain, by the manual and by the rules of S3. Does no I/O."""

from dataclasses import dataclass, field, replace


@dataclass(eq=False)
class Version:
    # None for a delete marker.
    content: bytes | None = field(default=None, repr=False)
    headers: dict = field(default_factory=dict)
    tags: dict = field(default_factory=dict)
    retention: str | None = None
    is_held: bool = False
    # The store chooses these two. Once seen, they must stay.
    id: str | None = None
    cid: str | None = None
    # The write began at this time.
    began: float = 0

    @property
    def is_marker(self):
        return self.content is None

    def copy(self, **changes):
        return replace(Version(self.content, self.headers, self.tags), **changes)

    def is_locked(self, bypasses=False):
        return self.is_held or self.retention == "COMPLIANCE" or (self.retention == "GOVERNANCE" and not bypasses)


@dataclass
class Bucket:
    name: str
    is_versioned: bool = False
    is_suspended: bool = False
    is_retained: bool = False
    is_sealed: bool = False
    default_retention: str | None = None
    # The versions of each name, newest first.
    histories: dict = field(default_factory=dict)
    # Without versioning, what an undelete brings back, newest last.
    removed: dict = field(default_factory=dict)

    def versions(self, prefix=""):
        names = sorted((name for name in self.histories if name.startswith(prefix)), key=str.encode)
        return [(name, version) for name in names for version in self.histories[name]]

    def contents(self):
        return [(name, version) for name, version in self.versions() if not version.is_marker]

    def current(self, name):
        return next((latest for latest in self.histories.get(name, [])[:1] if not latest.is_marker), None)

    def names(self, prefix=""):
        return sorted(name for name in self.histories if name.startswith(prefix) and self.current(name))

    def can_replace(self, name):
        return not (self.is_retained and self.current(name))

    def put(self, name, version):
        history = self.histories.setdefault(name, [])
        if self.is_suspended:
            history[:] = [other for other in history if other.id != "null"]
            version.id = "null"
        if not self.is_versioned and history:
            replaced = history.pop()
            if replaced.content != version.content:
                self.removed.setdefault(name, []).append(replaced)

        if not version.is_marker:
            version.retention = version.retention or self.default_retention
        if self.is_versioned or not version.is_marker:
            history.insert(0, version)

    def remove(self, name):
        self.put(name, Version())

    def purge(self, name):
        self.histories[name].pop(0)
        if self.histories[name]:
            self.remove(name)

    def purge_noncurrent(self, name):
        self.removed.pop(name, None)
        self.histories[name] = [one for one in self.histories[name] if one.is_marker or one is self.current(name)]

    def can_undelete(self, name):
        earlier = self.histories[name] + self.removed.get(name, [])
        return not self.current(name) and any(not version.is_marker for version in earlier)

    def undelete(self, name):
        if not self.is_versioned:
            self.put(name, self.removed[name].pop().copy())
        while not self.current(name):
            self.histories[name].pop(0)


def new_buckets():
    buckets = [
        Bucket("plain"),
        Bucket("versioned", is_versioned=True),
        Bucket("locked", is_versioned=True, default_retention="GOVERNANCE"),
        Bucket("retained", is_retained=True),
        Bucket("sealed", is_sealed=True),
        Bucket("quota", is_versioned=True),
    ]
    return {bucket.name: bucket for bucket in buckets}

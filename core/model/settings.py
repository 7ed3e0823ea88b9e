"""The settings of one member's core: admission limits, timeouts, and its published attributes."""

from attrs import field, frozen


@frozen
class NodeConfig:
    """Settings of one member, not replicated. Sizes in bytes, times in milliseconds."""

    member_id: int
    origin: int
    """Drawn at each start; with a sequence number it makes a unique proposal id."""
    quota_bytes: int
    request_bytes_max: int
    fragment_bytes: int
    progress_interval_ms: int
    request_timeout_ms: int = 0
    """Requests older than this fail with "request timed out"; whether they were applied is
    unknown. 0 disables the timeout (single-member cluster)."""
    election_timeout_ms: int = 0
    """0: a cluster of one, which always has its leader."""
    name: str = ""
    """Name that the member publishes in the member table; "" publishes nothing."""
    client_urls: tuple[str, ...] = ()
    failure_domain: int = 0
    are_members_fixed: bool = True
    """Whether the engine cannot change its configuration (single-member engine)."""
    is_strict: bool = True
    """etcd's `--strict-reconfig-check`: refuse membership changes that would cost the quorum."""
    learners_max: int = 1
    voters_wanted: int = 0
    """How many voters the leader keeps automatically; 0: roles are assigned by hand, as in etcd."""
    stand_bys_wanted: int = 0
    token_ttl_s: int = 300
    """How long a simple token lasts without use."""
    incarnation: int = 0
    """The id of this data directory (`core.cluster.incarnations`); 0: the log is to name none."""
    is_upgraded: bool = False
    """Whether release 0.1.0 created this data directory."""
    replaces_directories: bool = True
    """Whether, as leader, it replaces lost and outdated data directories without an operator."""
    avoids_leading: bool = field(default=False, kw_only=True)
    """Whether, as leader, it hands leadership to another voter as soon as one can take it."""
    limits: tuple[tuple[str, str], ...] = field(default=(), kw_only=True)
    """(prefix, size) of each limit of its flags, as `core.quotas.limits` reads them."""
    compacts_for_room: bool = field(default=False, kw_only=True)
    """Whether it compacts before history fills the quota (`core.quotas.room`)."""
    disarms_nospace: bool = field(default=False, kw_only=True)
    """Whether it ends its NOSPACE alarm once there is room."""

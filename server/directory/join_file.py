"""The content of the file `join`: the IDs of a member and of the cluster that it joins, as JSON."""

import json
from typing import Any

from server.configuration.clustering import Joined
from server.configuration.documents import listed, unlisted


def text_of(joined: Joined, **more: str) -> str:
    """Return the content of the file `join`."""
    fields = {
        "clusterID": f"{joined.cluster_id:x}",
        "memberID": f"{joined.member_id:x}",
        "members": [listed(each) for each in joined.members],
        **more,
    }
    return json.dumps(fields)


def joined_of(fields: dict[str, Any]) -> Joined:  # JSON, as it comes
    """Return what `text_of` was given. Raises KeyError, TypeError, ValueError."""
    return Joined(
        int(fields["clusterID"], 16),
        int(fields["memberID"], 16),
        tuple(map(unlisted, fields["members"])),
    )

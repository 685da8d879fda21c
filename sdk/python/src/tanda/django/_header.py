"""What a job says about its task, apart from the values of the arguments."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, fields
from typing import Self

HEADER = "tanda-django"


@dataclass(frozen=True)
class TaskHeader:
    """The JSON in `HEADER`. Other SDKs neither send nor read that header."""

    args: list[str]
    """The payload's fields that were passed by position."""
    rest: str | None = None
    """The field with the list of further positional arguments. All other fields are keywords."""
    backend: str | None = None
    priority: int | None = None
    run_after: str | None = None
    id: str | None = None
    """The ID of the task's result. A schedule's job has none."""

    @classmethod
    def parse(cls, headers: Mapping[str, str]) -> Self | None:
        """Raise TypeError or ValueError if the header is malformed. Unknown keys are ignored."""
        if HEADER not in headers:
            return None
        given = json.loads(headers[HEADER])
        return cls(**{it.name: given[it.name] for it in fields(cls) if it.name in given})

    def to_headers(self) -> dict[str, str]:
        given = {name: it for name, it in vars(self).items() if it is not None}
        return {HEADER: json.dumps(given, separators=(",", ":"))}

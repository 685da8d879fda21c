"""Reads reports and cancels jobs over the HTTP API. Its calls block."""

from .._errors import ManagementError, TandaError
from ..management import Management
from ..management._client import _query
from ..management._http import segment
from ._format import Handle
from ._lookup import Lookup
from ._queues import Queues
from ._report import Report, decode_report


class ReportRoutes:
    def __init__(self, management: Management, queues: Queues) -> None:
        self._management = management
        self._lookup = Lookup(management, queues)

    def read(self, handle: str) -> Report:
        parsed = Handle.parse(handle)
        try:
            return self._management._http.fetch("GET", self._path(handle), decode_report)
        except ManagementError as error:
            if not lacks_reports(error):
                raise
        return self._lookup.read(parsed)

    def cancel(self, handle: str, force: bool, forget_key: bool) -> bool:
        parsed = Handle.parse(handle)
        path = f"{self._path(handle)}/cancel?{_query(force=force, forget_key=forget_key)}"
        try:
            return self._management._http.fetch("POST", path, lambda it: bool(it["cancelled"]))
        except ManagementError as error:
            if not lacks_reports(error):
                raise
        return self._lookup.cancel(parsed, force, forget_key)

    def _path(self, handle: str) -> str:
        return f"{self._management._root}/reports/{segment(handle)}"


def lacks_reports(error: TandaError) -> bool:
    """Return whether the broker is an older release, or its cluster is not finalized."""
    return isinstance(error, ManagementError) and error.code in ("not_found", "needs_finalize")

"""Queue creation and job controls, over the broker's HTTP API."""

from ._asyncio import AsyncManagement
from ._client import Management
from ._records import Event, Filter, History, MessageInfo, Removal

__all__ = ["AsyncManagement", "Event", "Filter", "History", "Management", "MessageInfo", "Removal"]

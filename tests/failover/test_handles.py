"""Each check of a tracked job can fail."""

import pytest
from tanda.jobs import Report

from handles import PARTS, Work, violations

RESULT = [2, *range(PARTS)]


@pytest.mark.parametrize(
    ("fields", "found"),
    [
        ({"report": Report("completed", result=RESULT)}, None),
        ({"report": Report("cancelled"), "cancelled": 5, "part_starts": [5.5]}, None),
        ({}, "has not ended"),
        ({"report": Report("completed", result=[1, *RESULT[1:]])}, "last attempt"),
        ({"report": Report("completed", result=RESULT[:-1])}, "last attempt"),
        ({"report": Report("completed", result=RESULT), "cancelled": 5}, "completed after"),
        ({"report": Report("cancelled")}, "it is cancelled"),
        ({"report": Report("unknown"), "cancelled": 5}, "it is unknown"),
        ({"report": Report("cancelled"), "cancelled": 5, "part_starts": [7]}, "has started"),
    ],
)
def test_only_a_wrong_report_is_a_violation(fields, found):
    texts = list(violations(Work(has_parts=True, attempts=[1, 2], **fields)))
    assert [found in it for it in texts] == [True] * bool(found)

"""JavaScript has no compiler that would refuse an unknown option, so the SDK does."""

import pytest


@pytest.mark.except_sdk("go", "rust", "python", "python-asyncio")
@pytest.mark.parametrize(
    ("op", "fields"),
    [
        ("declare_exchange", {"name": "e", "type": "fanout", "bogus": 1}),
        ("delete_exchange", {"name": "e", "bogus": 1}),
        ("declare_queue", {"name": "q", "bogus": 1}),
        ("delete_queue", {"name": "q", "bogus": 1}),
        ("bind", {"exchange": "e", "queue": "q", "bogus": 1}),
        ("unbind", {"exchange": "e", "queue": "q", "bogus": 1}),
        ("publish", {"message": {"exchange": "", "key": "q", "body": b"", "bogus": 1}}),
        ("publish", {"message": {"exchange": "", "key": "q", "body": b"", "props": {"bogus": 1}}}),
    ],
)
def test_an_unknown_option_fails_the_call(fire, op, fields):
    assert 'has no option "bogus"' in fire.call(op, **fields).error("other")["message"]

"""Some guides quote the example applications, which have their own tests."""

import re
import textwrap

import pytest

from pages import BLOCKS, DOCS, PAGES, RUN, Block

GUIDES = [f"guides/{it}.md" for it in ["outbox", "production", "recipes/documents"]]
EXCERPTS = [it for it in BLOCKS if it.page in GUIDES and it.info != "sh"]
RUN.update(EXCERPTS)
SOURCE_LINK = re.compile(r"\]\(([./]+/examples/[\w/]+\.(?:json|py|sql|ts))\)")


@pytest.mark.parametrize("block", EXCERPTS, ids=lambda block: block.page)
def test_a_block_is_an_excerpt_of_a_file_that_its_page_links(block: Block) -> None:
    folder = (DOCS / block.page).parent
    links = SOURCE_LINK.findall(PAGES[block.page])
    assert any(has_lines((folder / it).read_text(), block.text) for it in links), (
        f"none of {links} has these lines; copy them again:\n{block.text}"
    )


def has_lines(source: str, excerpt: str) -> bool:
    """Whether `source` has these whole lines in a row, at any indentation."""
    lines, length = source.splitlines(keepends=True), excerpt.count("\n")
    windows = ("".join(lines[start : start + length]) for start in range(len(lines)))
    return excerpt in map(textwrap.dedent, windows)

"""Writes the tables of the job libraries in docs/reference/comparison.md."""

from collections.abc import Iterable
from pathlib import Path

from results import CONCURRENCIES, Results
from systems import ON_THREE_NODES, SYSTEMS, System

END = "<!-- end -->"


def write(results: Results, path: Path) -> None:
    systems = SYSTEMS + ON_THREE_NODES
    if missing := [it.name for it in systems if len(results.of(it)) < len(CONCURRENCIES)]:
        raise SystemExit(f"{path} needs more results for {', '.join(missing)}; add --resume")
    page = path.read_text()
    for name, text in tables(results).items():
        marker = f"<!-- generated: {name} -->"
        before, _, rest = page.partition(marker)
        if END not in rest:
            raise SystemExit(f"add `{marker}` and `{END}` to {path}")
        page = f"{before}{marker}\n{text}{rest[rest.index(END) :]}"
    path.write_text(page)


def tables(results: Results) -> dict[str, str]:
    return {
        "jobs-libraries": libraries(results),
        "jobs-completing": medians(results, complete_per_s="completed/s", complete_cpu_us="CPU µs"),
        "jobs-ratios": ratios(results),
        "jobs-sending": medians(results, send_per_s="sent/s", send_cpu_us="CPU µs"),
        "jobs-latency": medians(results, start_ms="ms"),
        "jobs-cluster": three_nodes(results),
    }


def libraries(results: Results) -> str:
    series = results.series.values()
    methods = sorted({f"{it.method} Each value is the median of {runs(it.runs)}." for it in series})
    if len(methods) > 1:
        methods = ["The values are from separate runs:\n", *(f"- {it}" for it in methods)]
    rows = {
        system: [
            " and ".join(sorted({it.version for it in results.of(system)})),
            risk(system),
        ]
        for system in measured(results)
    }
    return "\n".join([*methods, "", table(["version", "a confirmed job"], rows, "---")])


def risk(system: System) -> str:
    if system.server.syncs:
        return "is synced to disk"
    if system.is_peer:
        return "**can be lost if power fails**"
    return "is synced to disk, but **a crash can repeat the latest deliveries**"


def runs(values: list[dict[str, float]]) -> str:
    return "1 run" if len(values) == 1 else f"{len(values)} runs"


def medians(results: Results, **titles: str) -> str:
    def cell(system: System, concurrency: int, metric: str) -> str:
        group = [it for it in SYSTEMS if it.peers() == system.peers()]
        values = [value for it in group if (value := results.median(it, concurrency, metric))]
        choose = max if metric.endswith("_per_s") else min
        text = rounded(results.median(system, concurrency, metric))
        return f"**{text}**" if values and text == rounded(choose(values)) else text

    rows = {
        system: [cell(system, it, metric) for metric in titles for it in CONCURRENCIES]
        for system in measured(results)
    }
    return table(by_concurrency(titles.values()), rows)


def ratios(results: Results) -> str:
    def cell(system: System, concurrency: int, metric: str) -> str:
        peers = (it for it in system.peers() if it.server.syncs == system.server.syncs)
        own, *others = (results.median(it, concurrency, metric) or 0 for it in (system, *peers))
        return f"{own / max(others):.1f}" if own and all(others) else "–"

    metrics = "complete_per_s", "send_per_s"
    rows = {
        system: [cell(system, it, metric) for metric in metrics for it in CONCURRENCIES]
        for system in measured(results)
        if not system.is_peer
    }
    return table(by_concurrency(["completing", "sending"]), rows)


def three_nodes(results: Results) -> str:
    titles = {
        "complete_per_s": "completed/s",
        "complete_server_cpu_us": "nodes' CPU µs",
        "send_per_s": "sent/s",
    }
    rows = {
        system: [
            rounded(results.median(system, it, metric)) for metric in titles for it in CONCURRENCIES
        ]
        for system in ON_THREE_NODES
        if results.of(system)
    }
    return table(by_concurrency(titles.values()), rows)


def measured(results: Results) -> list[System]:
    return [it for it in SYSTEMS if results.of(it)]


def by_concurrency(titles: Iterable[str]) -> list[str]:
    first, *others = (f"at {it}" for it in CONCURRENCIES)
    return [column for title in titles for column in (f"{title} {first}", *others)]


def table(columns: list[str], rows: dict[System, list[str]], alignment: str = "---:") -> str:
    text = f"| language | library | {' | '.join(columns)} |\n"
    text += "|---|---|" + f"{alignment}|" * len(columns) + "\n"
    for system, cells in rows.items():
        text += f"| {system.language} | {system.title} | {' | '.join(cells)} |\n"
    return text


def rounded(value: float | None) -> str:
    """Keeps two significant digits, because runs differ by more than that."""
    return "–" if value is None else f"{float(f'{value:.2g}'):,.10g}"

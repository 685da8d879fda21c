"""`python -m tanda worker MODULE:NAME`"""

import sys
from argparse import ArgumentParser
from functools import partial

from ._command.application import UsageError, import_jobs
from ._command.options import Options, add_arguments
from ._command.run import run
from ._errors import TandaError
from ._signals import ExitOnSignals


def main() -> int:
    parser = ArgumentParser(prog="python -m tanda")
    text = "Runs the jobs of a tanda.Jobs or tanda.AsyncJobs, until SIGTERM or Ctrl-C."
    worker = parser.add_subparsers(dest="command", required=True).add_parser(
        "worker", help=text, description=text
    )
    worker.add_argument("jobs", metavar="MODULE:NAME", help="the object, such as shop.tasks:jobs")
    add_arguments(worker)
    arguments = parser.parse_args()
    load = partial(import_jobs, arguments.jobs)
    jobs = None
    try:
        options = Options.of(vars(arguments))
        with ExitOnSignals() as signals:
            run(jobs := load(), load, options, signals)
    except TandaError as error:
        is_usage = isinstance(error, UsageError)
        if jobs is None and not is_usage:
            raise  # An error in the module needs its traceback.
        print(f"error: {error}", file=sys.stderr)
        return 2 if is_usage else 1
    return 0


if __name__ == "__main__":
    sys.exit(main())

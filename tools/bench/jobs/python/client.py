"""The Python producers and workers. ../workload.py describes their input and output."""

import importlib
import sys

if __name__ == "__main__":
    library, role, address, concurrency = sys.argv[1:]
    module = importlib.import_module(f"with_{library.replace('-', '_')}")
    getattr(module, role)(address, int(concurrency))

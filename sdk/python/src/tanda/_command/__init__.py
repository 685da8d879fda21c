"""The worker command, for `python -m tanda worker` and Django's `tanda_worker`.

With `--processes`, a `Supervisor` keeps a `Child` for each worker `Process`, and runs a
`Settlement` for each that dies. The code in such a process is `worker_process`, and `messages` has
all that passes between the two sides.
"""

from datetime import timedelta

import tanda

from wait import until

jobs = tanda.Jobs()
reminded: list[str] = []


@jobs.define("remind", queue="reminders")
def remind(job: tanda.Job, user: str) -> None:
    print("reminding", user)
    reminded.append(user)


with jobs:
    sent = remind.options(delay=timedelta(hours=1)).send(user="ada")

    # A later job overtakes the delayed one, which runs only after its release.
    remind.send(user="bob")
    jobs.start(concurrency=1)
    until(lambda: reminded)
    jobs.management.release("reminders", sent.id)
    until(lambda: len(reminded) == 2)

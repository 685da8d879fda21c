import tanda
from tanda.jobs.testing import FakeJobs

jobs = tanda.Jobs()


@jobs.define("welcome", queue="emails")
def welcome(job: tanda.Job, to: str) -> None:
    print("welcoming", to)


def sign_up(address: str) -> None:
    welcome.send(to=address)


with FakeJobs(jobs) as fake:  # From tanda.jobs.testing.
    sign_up("ada@example.com")
    assert [job.args for job in fake.sent] == [{"to": "ada@example.com"}]
    fake.drain()

print("PASS")

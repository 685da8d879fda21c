"""What a worker adds to its acks and renewals, against a scripted peer."""

import struct
from time import monotonic

import pytest
from peer import fila_frame, lease_times, peer, until

import tanda
from tanda.fila import _wire as wire
from tanda.fila._owner import NAME
from tanda.fila._wire import Op, Reader

pytestmark = pytest.mark.usefixtures("known_settings")

TRACKED = {"tanda-job": "a", "tanda-track": "key"}
UNTRACKED = {"tanda-job": "a"}
RESUME = 1 << 31 | 1


class Broker:
    """Records the value of each item: JSON, a reason, None for the kind 0, or ... for no kind."""

    def __init__(self):
        self.acks, self.renewals, self.sizes = {}, [], []

    def script(self, *jobs, until_op=None, max_frame=0):
        def serve(link):
            next(link.frames())
            link.send(fila_frame(0x02, 0, struct.pack(">HQII", 1, 0, max_frame, RESUME)))
            for op, request_id, body in link.fila():
                if op == Op.CONSUME:
                    link.send(fila_frame(op + 1, request_id, b"\0\0"))
                    link.send(fila_frame(Op.DELIVERY, request_id, deliveries(jobs)))
                elif op in (Op.ACK, Op.EXTEND_LEASE):
                    size = self._record(op, body) * (1 if op == Op.ACK else 9)
                    if op == until_op == Op.ACK:
                        if len(self.acks) == len(jobs):
                            return
                        continue
                    link.send(fila_frame(op + 1, request_id, body[:4] + bytes(size)))
                    if op == until_op:
                        return

        return serve

    def _record(self, op, body):
        self.sizes.append(len(body))
        reader, numbers = Reader(body), []
        for _ in range(reader.u32()):
            reader.string()
            numbers.append(int.from_bytes(reader.take(16)))
            reader.take(0 if op == Op.ACK else 8)
        reader.take(NAME.size * len(numbers))
        has_values = reader._offset < len(body)
        for number in numbers:
            value = read_value(reader) if has_values else ...
            if op == Op.ACK:
                self.acks.setdefault(number, []).append(value)
            else:
                self.renewals.append(value)
        return len(numbers)


def read_value(reader):
    if not (kind := reader.u8()):
        return None
    data = reader.take(reader.u32())
    return data if kind == 1 else data.decode()


def deliveries(jobs):
    body = wire.u32(len(jobs))
    for number, headers in enumerate(jobs):
        body += number.to_bytes(16) + wire.string("jobs") + wire.string_map(headers)
        body += wire.blob("{}") + wire.string("") + struct.pack(">III", 1, 1, 0) + lease_times()
    return body


def work(handler, scripts, condition):
    with peer(*scripts) as address, tanda.Jobs(addresses=address) as jobs:
        jobs.define("a")(handler)
        jobs.start()
        until(condition)


def test_the_ack_of_an_untracked_job_has_no_value():
    broker = Broker()
    work(lambda job: object(), [broker.script(UNTRACKED)], lambda: broker.acks)
    assert broker.acks == {0: [...]}


def repeated_acks(jobs, results, **options):
    """The worker repeats unanswered acks together, so that they can share a request."""
    broker = Broker()
    scripts = [broker.script(*jobs, until_op=Op.ACK, **options), broker.script(**options)]

    def has_all():
        return [len(it) for it in broker.acks.copy().values()] == [2] * len(jobs)

    work(lambda job: results[job.id.int], scripts, has_all)
    return [broker.acks[it][1] for it in range(len(jobs))], broker.sizes


def test_repeated_acks_keep_their_results():
    jobs = TRACKED, UNTRACKED, TRACKED, TRACKED
    values, _ = repeated_acks(jobs, [[1], "ignored", None, object()])
    assert values[:3] == [b"[1]", None, b"null"]
    assert "its type is object" in values[3]


def test_acks_stay_within_the_lowest_limit_of_a_broker():
    results = ["x" * it for it in (65_534, 40_000, 40_000, 40_000)]
    values, sizes = repeated_acks([TRACKED] * 4, results, max_frame=65536)
    assert max(sizes) < 65536
    assert "frame limit of 65536" in values[0]
    assert [len(it) for it in values[1:]] == [40_002] * 3


@pytest.fixture
def no_renewal_is_due(monkeypatch):
    monkeypatch.setattr("tanda.fila._job.Job._renewal_delay", lambda _: 3600)


@pytest.mark.usefixtures("no_renewal_is_due")
def test_progress_is_sent_at_most_ten_times_a_second_and_ends_with_the_latest():
    broker, start = Broker(), monotonic()

    def handler(job):
        until(lambda: job.progress(len(broker.renewals)) or len(broker.renewals) >= 3)
        job.progress("last")
        until(lambda: b'"last"' in broker.renewals)

    work(handler, [broker.script(TRACKED)], lambda: broker.acks)
    assert (broker.renewals[0], broker.renewals[-1]) == (b"0", b'"last"')
    assert len(broker.renewals) <= 1 + (monotonic() - start) * 10


@pytest.mark.usefixtures("no_renewal_is_due")
def test_a_new_subscription_and_a_later_extension_repeat_the_progress():
    broker = Broker()

    def handler(job):
        job.progress(done=1)
        until(lambda: len(broker.renewals) >= 2)
        job.delivery.extend(60)

    scripts = [broker.script(TRACKED, until_op=Op.EXTEND_LEASE), broker.script()]
    work(handler, scripts, lambda: broker.acks)
    assert set(broker.renewals) == {b'{"done":1}'}


def test_an_untracked_job_sends_no_progress():
    broker = Broker()

    def handler(job):
        job.progress(1)
        job.delivery.extend(60)

    work(handler, [broker.script(UNTRACKED)], lambda: broker.acks)
    assert set(broker.renewals) == {...}

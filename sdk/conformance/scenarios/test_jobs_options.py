"""An option of named jobs is honoured, or the call fails."""

from suite.broker import API_KEY
from suite.jobs import url_of


def test_a_virtual_host_is_refused_with_the_addresses_of_fila_listeners(jobs, broker):
    driver = jobs.driver
    options = {"url": url_of(broker), "api_key": API_KEY, "addresses": [f"127.0.0.1:{broker.ports['fila']}"]}
    error = driver.call("jobs.open", jobs=driver.handle("j"), vhost="staging", **options).error("other")
    assert "staging" in error["message"]
    assert "API key" in error["message"]

"""Confirmed writes survive SIGKILL, and a backup."""

from broker import AUTHENTICATION, NATIVE
from checks import A
from client import HELLO, Key
from operations import OPERATIONS
from samples import SampleKeys


def test_every_type_survives_sigkill(start_broker):
    broker = start_broker(NATIVE)
    with broker.connect() as client:
        identity = client.request(HELLO)["identity_public_key"]
        deleted_version = client.set("deleted", A).version()
        client.call("DEL", keys=["deleted"])
        keys = SampleKeys(client, OPERATIONS)
        upload = {"upload_id": client.call("BLOB_BEGIN", key="blob", total_size=1)["upload_id"]}
        client.call("BLOB_CHUNK", **upload, offset=0, data="YQ==")
        client.call("BLOB_COMMIT", **upload)
        broker.restart()
    with broker.connect() as client:
        assert client.request(HELLO)["identity_public_key"] == identity
        assert client.set("deleted", A, nx=True).version() > deleted_version
        assert Key(client, "blob").value() == "YQ=="
        totals = Key(client, keys.names["pubsub"]).op("STATS")
        assert totals == {"published": 0, "delivered": 0, "dropped": 0}
        keys.verify(client)


def test_every_type_survives_backup_and_restore(start_broker, tmp_path):
    broker = start_broker(NATIVE, AUTHENTICATION)
    with broker.connect() as client:
        keys = SampleKeys(client, OPERATIONS)
    broker.tanda("backup", "all.backup")
    broker.tanda("restore", "all.backup", f"--data-dir={tmp_path}/data")
    with start_broker(NATIVE, AUTHENTICATION, directory=tmp_path).connect() as client:
        keys.verify(client)

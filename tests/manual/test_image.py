"""The image in the place of RabbitMQ's: its command, health checks, volumes, users and files."""

import json
import re
import shlex
import shutil
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
import yaml

from checks import until
from container import REMOTE, Container, Service, build, exec_form
from pages import runs

Start = Callable[..., Container]
ADMIN = {"RABBITMQ_DEFAULT_USER": "app", "RABBITMQ_DEFAULT_PASS": "s3cret"}
ETC = "/etc/rabbitmq"
DECLARE = "channel.confirm_delivery(); jobs = channel.queue_declare('jobs', durable=True)"
SEND = f"{DECLARE}; channel.basic_publish('', 'jobs', b'x', pika.BasicProperties(delivery_mode=2))"
COUNT = f"{DECLARE}; print(jobs.method.message_count)"
CHECKS = [
    "rabbitmq-diagnostics -q ping",
    "rabbitmq-diagnostics ping --quiet --timeout=10 -n rabbit@localhost",
    "rabbitmq-diagnostics -q check_running",
    "rabbitmq-diagnostics -q check_local_alarms",
    "rabbitmq-diagnostics check_alarms --formatter json",
    "rabbitmq-diagnostics check_port_connectivity",
    "rabbitmq-diagnostics -s check_port_listener 5672",
    "rabbitmq-diagnostics check_protocol_listener amqp",
    "rabbitmqctl status",
    "rabbitmqctl node_health_check",
    "rabbitmqctl await_startup -t 1",
    shlex.join(exec_form("HEALTHCHECK")),
]


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return build(tmp_path_factory.mktemp("image"))


@pytest.fixture
def start(image: Path, tmp_path: Path) -> Iterator[Start]:
    def run(given: Service | dict[str, Path] | None = None, **env: str) -> Container:
        service = given if isinstance(given, Service) else Service(given or {}, env)
        return stack.enter_context(closing(Container(image, tmp_path, service)))

    with ExitStack() as stack:
        stack.callback(shutil.rmtree, tmp_path)
        yield run


def running(container: Container) -> Container:
    assert container.wait(), container.log()
    return container


def refusal(container: Container) -> str:
    assert not container.wait(), container.log()
    return container.log()


def file(path: Path, text: str) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o644)
    return path


def shared(directory: Path) -> Path:
    directory.mkdir(parents=True)
    directory.chmod(0o777)
    return directory


def test_the_health_checks_pass_only_while_the_broker_runs(start: Start) -> None:
    container = running(start(**ADMIN))
    assert [it for it in CHECKS if container.exec(it).returncode != 0] == []
    assert container.exec(CHECKS[0]).stdout == ""
    for check in ["check_port_listener 1883", "check_protocol_listener mqtt", "ping -n a@other"]:
        assert container.exec(f"rabbitmq-diagnostics {check}").returncode != 0, check
    other = container.exec("rabbitmqctl add_user anna hunter2")
    assert other.returncode == 64
    assert "`tanda user create`" in other.stderr
    assert "hunter2" not in other.stderr
    container.process.terminate()
    assert container.process.wait() == 0
    assert [it for it in CHECKS if container.exec(it).returncode == 0] == []


def test_an_alarm_fails_only_its_checks(start: Start) -> None:
    container = running(start(TANDA_DISK_ALARM="1024TiB"))
    failed = [it for it in CHECKS if container.exec(it).returncode != 0]
    assert failed == [it for it in CHECKS if "alarms" in it]


@runs("guides/migrating.md", sample="healthcheck:")
def test_the_manuals_example_keeps_its_jobs(start: Start, tmp_path: Path, sample: str) -> None:
    service = yaml.safe_load(sample)["services"]["rabbitmq"]
    ((name, path),) = (it.split(":") for it in service["volumes"])
    volume, env = tmp_path / name, service["environment"]
    login = f"{env['RABBITMQ_DEFAULT_USER']}:{env['RABBITMQ_DEFAULT_PASS']}"
    first = running(start({path: volume}, **env))
    assert first.exec(service["healthcheck"]["test"]).returncode == 0
    assert first.client(login, SEND) == ""
    assert "WARN" not in first.log()
    first.close()
    second = running(start({path: volume}, **env))
    assert second.client(login, COUNT) == "1"
    second.process.kill()
    second.process.wait()
    assert second.exec("tanda repair verify").returncode == 0


def test_a_volume_at_mnesia_keeps_the_jobs_at_either_path(start: Start, tmp_path: Path) -> None:
    volume = tmp_path / "volume"
    first = running(start({"/var/lib/rabbitmq/mnesia": volume}, **ADMIN))
    assert first.client("app:s3cret", SEND) == ""
    first.close()
    for path in ["/var/lib/rabbitmq/mnesia", "/var/lib/rabbitmq"]:
        with closing(running(start({path: volume}, **ADMIN))) as again:
            assert again.client("app:s3cret", COUNT) == "1"


def test_the_broker_does_not_start_empty_on_an_unusable_volume(
    start: Start, tmp_path: Path
) -> None:
    used, foreign, closed = (tmp_path / it for it in ("used", "foreign", "closed"))
    file(used / "mnesia/rabbit@old/schema.DAT", "")
    for directory, mode in [(used, 0o777), (used / "mnesia", 0o777), (foreign, 0o755), (closed, 0)]:
        directory.mkdir(exist_ok=True)
        directory.chmod(mode)
    for volume, cause in [(used, "RabbitMQ's data"), (foreign, "cannot write"), (closed, "read")]:
        log = refusal(start({"/var/lib/rabbitmq": volume}))
        assert cause in log
        assert "tanda migrate" in log
    assert [it.name for it in (used / "mnesia").iterdir()] == ["rabbit@old"]
    running(start({"/var/lib/rabbitmq": used}, TANDA_DATA_DIR="/var/lib/tanda"))


def test_data_in_the_own_volume_wins_unless_both_have_some(start: Start, tmp_path: Path) -> None:
    own, other = {"/var/lib/tanda": tmp_path / "own"}, {"/var/lib/rabbitmq": tmp_path / "other"}
    with closing(running(start(own, **ADMIN))) as first:
        assert first.client("app:s3cret", SEND) == ""
    config = {"/tanda.toml": file(tmp_path / "tanda.toml", 'data_dir = "/var/lib/rabbitmq/x"')}
    for more in [other, config]:
        with closing(running(start(own | more))) as again:
            assert again.client("app:s3cret", COUNT) == "1"
            assert "is not used" in again.log()
    running(start(other)).close()
    assert "both /var/lib/tanda and" in refusal(start(own | other))


def test_a_moved_data_directory_keeps_the_jobs(start: Start, tmp_path: Path) -> None:
    volume = {"/data": shared(tmp_path / "volume")}
    with closing(running(start(volume, RABBITMQ_MNESIA_BASE="/data", **ADMIN))) as first:
        assert first.client("app:s3cret", SEND) == ""
        assert "WARN" not in first.log()
    env_file = {f"{ETC}/rabbitmq-env.conf": file(tmp_path / "env", "MNESIA_DIR=/data/\r\n")}
    again = running(start(volume | env_file))
    assert again.client("app:s3cret", COUNT) == "1"
    again.process.kill()
    again.process.wait()
    assert again.exec("tanda repair verify").returncode == 0


def test_data_at_the_usual_place_wins_over_an_empty_moved_one(start: Start, tmp_path: Path) -> None:
    def chosen(mounts: dict[str, Path], root: str = "/data", **env: str) -> str:
        service = Service(mounts, {"RABBITMQ_MNESIA_BASE": root} | env, command=["check-config"])
        container = start(service)
        container.process.wait()
        return container.log()

    used, empty = shared(tmp_path / "used"), shared(tmp_path / "empty")
    file(used / "tanda/identity", "")
    for usual, source in [("/var/lib/tanda", used / "tanda"), ("/var/lib/rabbitmq/mnesia", used)]:
        log = chosen({usual: source, "/data": empty})
        assert f'data_dir = "{usual}' in log
        assert "RABBITMQ_MNESIA_BASE has no effect, because only" in log
    assert 'data_dir = "/data"' in chosen({"/data": used / "tanda"})
    assert 'data_dir = "/data/tanda"' in chosen({"/data": used, "/var/lib/rabbitmq": used})
    other = file(tmp_path / "other/identity", "").parent
    assert "both /var/lib/tanda and /data/tanda" in chosen({"/var/lib/tanda": other, "/data": used})
    file(empty / "rabbit@old/schema.DAT", "")
    assert "has RabbitMQ's data" in chosen({"/data": empty})
    assert "RABBITMQ_MNESIA_BASE: cannot write to /" in chosen({})
    assert "lost with the container" in chosen({}, "/var/lib/rabbitmq/x")
    assert 'data_dir = "/var/lib/tanda"' in chosen({}, "/var/lib/rabbitmq/mnesia/")
    assert "RABBITMQ_MNESIA_BASE has no effect" in chosen({}, TANDA_DATA_DIR="/x")


@pytest.mark.parametrize("volume", ["/var/lib/tanda", "/var/lib/rabbitmq"])
def test_any_user_starts_with_rabbitmqs_command(start: Start, tmp_path: Path, volume: str) -> None:
    service = Service({volume: tmp_path / "new"}, ADMIN, "999:999", command=["rabbitmq-server"])
    assert running(start(service)).client("app:s3cret", SEND) == ""


def test_another_command_is_named_with_the_remedy(start: Start) -> None:
    container = running(start(Service(entrypoint=["sh", "-c", "exec rabbitmq-server"], command=[])))
    for command, text in [
        ("tanda sh -c 'rabbitmqctl add_user a hunter2'", "`sh` is not"),
        ("tanda 'PASS=hunter2 ./init.sh'", "Remove the container's `command`"),
        ("tanda rabbitmq-server -setcookie hunter2", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS"),
        ("rabbitmq-server -detached", "remove -detached"),
    ]:
        done = container.exec(command)
        assert (done.returncode, text in done.stderr, "hunter2" in done.stderr) == (2, True, False)
    for command in ["tanda job --help", "tanda help", "tanda --version"]:
        assert container.exec(command).returncode == 0


def test_the_log_says_how_to_admit_guest_on_its_volume(start: Start, tmp_path: Path) -> None:
    volume = {"/var/lib/tanda": tmp_path / "volume"}
    with closing(running(start(volume))) as first:
        assert "guest is the only user, and cannot log in from other containers" in first.log()
        assert "ACCESS_REFUSED" in first.client("guest:guest", COUNT)
        first.exec(f"tanda queue list --url http://guest:guest@{REMOTE}:15672")
        remedy = "RABBITMQ_DEFAULT_USER=guest and RABBITMQ_DEFAULT_PASS=guest.* anyone who reaches"
        for line in ["WARN guest is the only", "audit: login", "audit: HTTP"]:
            until(lambda it=line: re.search(f"(?=.*{it}).*{remedy}", first.log()), line)
    again = running(start(volume, RABBITMQ_DEFAULT_USER="guest", RABBITMQ_DEFAULT_PASS="guest"))
    assert again.client("guest:guest", COUNT) == "0"


def test_what_has_no_effect_is_named_at_any_log_level(start: Start, tmp_path: Path) -> None:
    directories = ["rabbitmq.conf", "advanced.config", "conf.d/1.conf", "rabbitmq-env.conf"]
    etc = tmp_path / "etc"
    for name in directories:
        shared(etc / name)
    file(etc / "conf.d/2.conf", "log.console.level = error\ncluster_name = a\n")
    file(etc / "conf.d/3.txt", "heartbeat = 1")
    file(etc / "rabbitmq.config", "[{ra, [{wal_max_size_bytes, 1}]}].")
    file(etc / "enabled_plugins", "% A comment\n[rabbitmq_management,rabbitmq_mqtt].")
    container = running(start({ETC: etc}, RABBITMQ_NODENAME="a@b"))
    others = ["cluster_name", "3.txt", "ra.wal_max_size_bytes", "RABBITMQ_NODENAME"]
    assert [it for it in directories + others if f"{it} has no effect" not in container.log()] == []
    assert "rabbitmq_mqtt is missing" in container.log()
    assert "INFO" not in container.log()
    for variable, cause in [
        (f"RABBITMQ_CONFIG_FILES='{ETC}/conf.d/*.txt'", "no other pattern"),
        (f"TANDA_LOAD_DEFINITIONS={ETC}/conf.d", "Tanda loads one file"),
    ]:
        assert cause in container.exec(f"{variable} tanda check-config").stderr
    file(etc / "rabbitmq.conf/rabbitmq.conf", "")
    assert "mount one file there" in container.exec("tanda check-config").stderr


def test_the_env_file_names_the_other_files(start: Start, tmp_path: Path) -> None:
    etc = tmp_path / "etc"
    file(etc / "rabbitmq-env.conf", f"CONFIG_FILE={ETC}/own\nADVANCED_CONFIG_FILE=/missing\n")
    file(etc / "own.conf", "listeners.tcp.1 = 127.0.0.1:5672\n")
    container = running(start({ETC: etc}, **ADMIN))
    assert "ConnectionError" in container.client("app:s3cret", COUNT)
    assert "names /missing, which does not exist" in container.log()


def test_definitions_replace_the_default_user(start: Start, tmp_path: Path) -> None:
    arguments = {"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": '-rabbit load_definitions "/d.json"'}
    empty = {"/d.json": file(tmp_path / "empty", "{}")}
    volume = {"/var/lib/tanda": tmp_path / "volume"}
    with closing(running(start(empty, **ADMIN, **arguments))) as new:
        assert "ACCESS_REFUSED" in new.client("app:s3cret", COUNT)
        assert "no user exists" in new.log()
    with closing(running(start(empty | volume, TANDA_LOAD_DEFINITIONS="/d.json", **ADMIN))) as own:
        assert "WARN" not in own.log()
    stored = running(start(empty | volume, TANDA_LOG_LEVEL="error", **ADMIN, **arguments))
    assert "ACCESS_REFUSED" in stored.client("app:s3cret", COUNT)
    assert "removed the password of the default user" in stored.log()


def test_mounted_files_apply_below_the_variables(start: Start, tmp_path: Path) -> None:
    main = "loopback_users.guest = false\nheartbeat = 7\nchannel_max = 9\ncluster_name = hidden\n"
    more = "consumer_timeout = 86400000\nmanagement.tcp.port = 8080\nchannel_max = 11\n"
    mounts = {
        "/etc/rabbitmq/rabbitmq.conf": file(tmp_path / "main", main),
        "/etc/rabbitmq/conf.d/20-more.conf": file(tmp_path / "more", more),
    }
    container = running(start(mounts, TANDA_LIMITS_HEARTBEAT="13s"))
    tuned = "it = channel.connection._impl.params; print(it.heartbeat, it.channel_max)"
    assert container.client("guest:guest", tuned) == "13 11"
    assert [it for it in CHECKS if container.exec(it).returncode != 0] == []
    assert 'limits.ack_timeout = "86400000ms"' in container.exec("tanda check-config").stdout
    log = container.log()
    assert "/etc/rabbitmq/rabbitmq.conf: cluster_name has no effect" in log
    assert "/etc/rabbitmq/conf.d/20-more.conf" in log
    assert "hidden" not in log
    assert "guest is the only user" not in log
    outside = container.exec("TANDA_IMAGE= tanda check-config")
    assert (outside.returncode, "rabbitmq" in outside.stdout + outside.stderr) == (0, False)


def test_a_file_loads_definitions_or_stops_the_start(start: Start, tmp_path: Path) -> None:
    user = {"name": "anna", "password": "pw", "tags": []}
    grant = {"user": "anna", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}
    definitions = file(tmp_path / "json", json.dumps({"users": [user], "permissions": [grant]}))
    text = "loopback_users.guest = false\nload_definitions = /etc/rabbitmq/definitions.json\n"
    mounts = {"/etc/rabbitmq/rabbitmq.conf": file(tmp_path / "conf", text)}
    assert "definitions.json" in refusal(start(mounts))
    container = running(start(mounts | {"/etc/rabbitmq/definitions.json": definitions}))
    assert container.client("anna:pw", COUNT) == "0"
    assert "ACCESS_REFUSED" in container.client("guest:guest", COUNT)
    file(tmp_path / "conf", "auth_backends.1 = ldap\n")
    assert "/etc/rabbitmq/rabbitmq.conf: auth_backends.1" in refusal(start(mounts))

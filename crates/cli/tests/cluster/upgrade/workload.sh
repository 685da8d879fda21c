#!/bin/sh
# Sends many kinds of request to one node, for recording.rs. Refusals are worth recording too, so a
# failure does not end the script.
set -u
: "${TANDA:?} ${TANDA_HTTP:?} ${AMQP:?} ${FIREMQ:?} ${AMAQUET:?} ${AMAQUET_NATIVE:?}"
export PYTHONDONTWRITEBYTECODE=1
python=target/clients/bin/python
dir=$(mktemp -d)
trap 'rm -r "$dir"' EXIT

checks() {
    script=$1 address=$2
    shift 2
    for check; do timeout 30 "$python" "tests/clients/$script" "$address" "$check"; done
}
tanda() { timeout 30 "$TANDA" "$@" >/dev/null; }
get() { for path; do curl -sS -o /dev/null "$TANDA_HTTP/$path"; done; }
post() { curl -sS -o /dev/null --json "$2" "$TANDA_HTTP/$1"; }

echo 'function on_enqueue(m) return {fairness_key = m.headers.t:lower()} end' >"$dir/enqueue.lua"
echo 'function on_failure(m) return {action = "dlq"} end' >"$dir/failure.lua"
echo 'function' >"$dir/broken.lua"
for _ in first again; do
    tanda queue create jobs --on-enqueue "$dir/enqueue.lua" --on-failure "$dir/failure.lua"
    tanda queue create keyed --ordering-key header:t --dedup-key payload --durability fast
    tanda queue create broken --on-enqueue "$dir/broken.lua"
    tanda vhost add shop --description text --tags a,b --default-queue-type quorum
    tanda user create ada --tag monitoring --password lovelace
done
tanda queue create parked --on-enqueue "$dir/enqueue.lua" --script-failure park --backoff fixed \
    --ordering-key fairness-key,attribute:a --missing-ordering-key unordered \
    --dedup-key idempotency-key,headers
for type in x-consistent-hash x-local-random; do tanda exchange declare "$type" --type "$type"; done
for type in classic_queues quorum_queues streams; do
    tanda policy set "$type" '^none' --apply-to "$type" --overflow reject-publish-dlx
done
tanda queue declare moved --transient
tanda policy set limits '^keyed' --max-length 9 --message-ttl 1h --throttle slow=1/1h
tanda policy set limits '^jobs' --operator --max-length 99
tanda quota set vhost / --max-stored-bytes 1GB
tanda quota set vhost shop --max-queues 1
for queue in jobs keyed parked missing; do
    tanda queue declare "$queue" --vhost shop
    tanda send "$queue" a b c d e f a --header t=a --tenant a --weight 2
    tanda send "$queue" g --header t=b --delay 1h --idempotency-key g
    tanda send "$queue" h
    tanda queue update "$queue" --max-attempts 1 --on-failure "$dir/failure.lua" --yes
    tanda consume "$queue" --exec false --count 2 --wait 1s
    tanda consume "$queue" --ack --wait 3s --throttle 'api=1/1h;key=header:t' &
    tanda redrive "$queue" --count 1 --to moved
    tanda redrive "$queue"
    for command in show peek explain; do tanda queue "$command" "$queue"; done
    tanda throttle show api
    tanda throttle bucket api a
    get api/consumers api/channels api/tanda/throttles "api/queues/%2F/$queue" \
        "api/tanda/vhosts/%2F/queues/$queue/consumers" "api/tanda/vhosts/%2F/queues/$queue/stats"
    wait
    tanda queue peek "$queue" --state delayed --header t=b --contains g
    post "api/queues/%2F/$queue/get" '{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}'
    tanda exchange bind amq.topic "$queue" --routing-key 'a.#'
    for node in 1 2 9; do tanda cluster move "$queue" "$node"; done
done
post api/tanda/vhosts/%2F/exchanges/amq.topic/route '{"routing_key":"a.b"}'
for queue in renders missing; do
    tanda queue create renders --fairness time --max-in-flight-per-key 2 --history all
    tanda queue update "$queue" --message-ttl 1h --dead-letter-queue moved --yes
    tanda send "$queue" a b c --tenant a
    tanda send "$queue" d --delay 1h --idempotency-key d
    tanda queue limit "$queue" --tenant a --weight 2
    tanda queue pause "$queue" --tenant a
    for command in show explain dead-letters; do tanda queue "$command" "$queue"; done
    tanda queue resume "$queue" --tenant a
    message="api/tanda/queues/$queue/messages/d"
    post "$message/release?by=idempotency_key" '{}'
    get "$message?by=idempotency_key"
    curl -sS -o /dev/null -X DELETE "$TANDA_HTTP/$message?by=idempotency_key"
    tanda queue remove "$queue" --contains b --yes
done
tanda queue create pages --batch-header upload --cost-header tokens --fairness cost \
    --throttle 'tpm=9/1h;counts=cost' --throttle 'calls=60/1m;key=fairness-key'
tanda throttle limit calls --bucket a 600/1m
tanda throttle overrides
for queue in pages missing; do
    for batch in closed cancelled; do
        tanda send "$queue" a b --tenant a --header "upload=$batch" --header tokens=4
    done
    tanda send "$queue" c --tenant a --idempotency-key c
    tanda batch close "$queue" closed --tenant a --then moved final
    tanda consume "$queue" --ack --count 2 --wait 3s
    tanda batch show "$queue" closed --tenant a
    tanda batch list "$queue"
    tanda queue explain "$queue"
    tanda batch cancel "$queue" cancelled --tenant a --yes
done
tanda tenant show a
tanda tenant show a --idempotency-key c
tanda tenant remove a --yes
tanda policy set renders '^renders' --apply-to fila_queues --max-length 1 --yes
tanda key create bound --vhost shop --grant 'produce:*'
tanda config set limit 1 --vhost shop
tanda config delete limit --vhost shop
get 'api/tanda/connection-losses?user=guest'
tanda config set limit 1
tanda config show limit
tanda vhost update shop --description other
for state in parked stopped deciding dead_lettering redriving; do
    tanda queue peek jobs --state "$state"
done
for reason in maxlen delivery_limit max_attempts lease_expired on_failure unclassified; do
    tanda queue peek jobs.dlq --reason "$reason"
done
tanda cluster rebalance pause 1s
for mode in off on; do tanda cluster rebalance "$mode"; done
tanda cluster drain 1 --cancel
curl -sS -X PUT "$TANDA_HTTP/api/tanda/cluster/version"
tanda cluster status
tanda backup "$dir/backup"
"$TANDA" definitions export >"$dir/definitions"
tanda definitions import "$dir/definitions" --dry-run
tanda definitions import "$dir/definitions"
tanda definitions apply "$dir/definitions"
tanda queue restore parked --from "$dir/backup" --yes
key=$("$TANDA" key create app --grant 'produce:*' --expires-in 1h --json |
    "$python" -c 'import json, sys; print(json.load(sys.stdin)["key_id"])')
for object in queue exchange config key policy vhost quota; do tanda "$object" list; done
get api/overview api/nodes api/queues api/bindings api/tanda/node api/tanda/health metrics \
    api/exchanges/%2F/amq.topic api/queues/%2F/jobs/bindings api/policies/%2F/limits
for _ in first again; do
    tanda acl update "$key" 'consume:jobs'
    tanda acl show "$key"
    tanda key revoke "$key"
    tanda permission set ada a b c
    tanda permission clear ada
    tanda topic-permission set ada amq.topic a b
    tanda topic-permission clear ada
    tanda user set-tags ada management
    tanda user delete ada --yes
    tanda policy delete limits --yes
    tanda quota delete vhost /
    tanda vhost delete shop --yes
    tanda queue purge jobs --yes
    tanda queue delete jobs --yes
done

checks pika_blocking.py "$AMQP" requeue_keeps_the_place mandatory_messages_come_back transactions \
    messages_expire_into_the_dead_letter_exchange a_deleted_queue_cancels_its_consumer \
    a_refused_request_closes_its_channel_only exchanges_route turns_by_a_header
checks fire_checks.py "fire://127.0.0.1:$FIREMQ" settling priority_and_limits routing \
    queues_live_and_die between_fire_and_fila scheduling_by_headers
checks amaquet_checks.py "$AMAQUET" values counters maps lists sets rankings locks keys queues \
    channels what_a_lost_client_waited_for_stays
PYTHONPATH=tests/amaquet "$python" - "$AMAQUET_NATIVE" <<'END'
import sys
from client import Client
from operations import OPERATIONS, create_key
from samples import SAMPLES, SampleKeys

client = Client(int(sys.argv[1]), None)
for type, operations in OPERATIONS.items():
    try:
        key = create_key(client, type, SAMPLES[type].options)
        for operation, arguments in operations.items():
            client.start("OP", key=key.name, operation=operation, args=arguments)
        for command in ("TYPE", "MEMORY"):
            client.start(command, key=key.name)
        SampleKeys(client, [type]).verify(client)
    except Exception as error:
        print(type, repr(error))
for end in ("BLOB_ABORT", "BLOB_COMMIT"):
    upload = client.call("BLOB_BEGIN", key="blob", total_size=3)["upload_id"]
    client.call("BLOB_CHUNK", upload_id=upload, offset=0, data="YWJj")
    client.call(end, upload_id=upload)
client.call("BLOB_READ", key="blob")
END
get api/tanda/vhosts/%2F/store

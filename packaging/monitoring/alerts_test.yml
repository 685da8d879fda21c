# Run with `promtool test rules alerts_test.yml`. Each input turns bad after 20 minutes.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  # There are too few workers. The leader changes after 40 minutes.
  - interval: 1m
    input_series:
      - series: 'tanda_queue_wait_seconds_bucket{instance="a",queue="jobs",class="quiet",le="60.0"}'
        values: 0+60x20 1200x19 stale
      - series: 'tanda_queue_wait_seconds_bucket{instance="a",queue="jobs",class="quiet",le="300.0"}'
        values: 0+60x40 stale
      - series: 'tanda_queue_wait_seconds_bucket{instance="a",queue="jobs",class="quiet",le="+Inf"}'
        values: 0+60x40 stale
      - series: 'tanda_queue_wait_seconds_bucket{instance="b",queue="jobs",class="quiet",le="60.0"}'
        values: _x42 0x20
      - series: 'tanda_queue_wait_seconds_bucket{instance="b",queue="jobs",class="quiet",le="300.0"}'
        values: _x42 0+60x20
      - series: 'tanda_queue_wait_seconds_bucket{instance="b",queue="jobs",class="quiet",le="+Inf"}'
        values: _x42 0+60x20
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaQuietTenantsWait}
      - eval_time: 43m
        alertname: TandaQuietTenantsWait
        exp_alerts:
          - exp_labels: {severity: warning, queue: jobs}
            exp_annotations:
              summary: Tenants without a backlog wait over a minute. Add or restart workers, and run `tanda status`.
      - eval_time: 60m
        alertname: TandaQuietTenantsWait
        exp_alerts:
          - exp_labels: {severity: warning, queue: jobs}
            exp_annotations:
              summary: Tenants without a backlog wait over a minute. Add or restart workers, and run `tanda status`.
  # All workers stop. The leader changes after 40 minutes.
  - interval: 1m
    input_series:
      - series: 'tanda_queue_wait_seconds_bucket{instance="a",queue="jobs",class="quiet",le="60.0"}'
        values: 0+60x20 1200x19 stale
      - series: 'tanda_queue_wait_seconds_bucket{instance="a",queue="jobs",class="quiet",le="300.0"}'
        values: 0+60x20 1200x19 stale
      - series: 'tanda_queue_wait_seconds_bucket{instance="a",queue="jobs",class="quiet",le="+Inf"}'
        values: 0+60x20 1200x19 stale
      - series: 'tanda_queue_oldest_message_age_seconds{instance="a",queue="jobs"}'
        values: 0x20 60+60x19 stale
      - series: 'tanda_queue_demand{instance="a",queue="jobs"}'
        values: 5x40 stale
      - series: 'tanda_queue_messages_delivered_total{instance="a",queue="jobs"}'
        values: 0+60x20 1200x19 stale
      - series: 'tanda_queue_attention{instance="a",queue="jobs",state="stuck",code="no_consumer"}'
        values: _x22 1x18 stale
      - series: 'tanda_queue_oldest_message_age_seconds{instance="b",queue="jobs"}'
        values: _x42 1320+60x20
      - series: 'tanda_queue_demand{instance="b",queue="jobs"}'
        values: _x42 5x20
      - series: 'tanda_queue_messages_delivered_total{instance="b",queue="jobs"}'
        values: _x42 0x20
      - series: 'tanda_queue_attention{instance="b",queue="jobs",state="stuck",code="no_consumer"}'
        values: _x42 1x20
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaQuietTenantsWait}
      - eval_time: 43m
        alertname: TandaQuietTenantsWait
        exp_alerts:
          - exp_labels: {severity: warning, queue: jobs}
            exp_annotations:
              summary: Tenants without a backlog wait over a minute. Add or restart workers, and run `tanda status`.
      - eval_time: 60m
        alertname: TandaQuietTenantsWait
        exp_alerts:
          - exp_labels: {severity: warning, queue: jobs}
            exp_annotations:
              summary: Tenants without a backlog wait over a minute. Add or restart workers, and run `tanda status`.
  # No quiet tenant waits for a worker in these queues.
  - interval: 1m
    input_series:
      # One tenant has a long backlog.
      - series: 'tanda_queue_wait_seconds_bucket{queue="backlog",class="quiet",le="60.0"}'
        values: 0+60x60
      - series: 'tanda_queue_wait_seconds_bucket{queue="backlog",class="quiet",le="300.0"}'
        values: 0+60x60
      - series: 'tanda_queue_wait_seconds_bucket{queue="backlog",class="quiet",le="+Inf"}'
        values: 0+60x60
      - series: 'tanda_queue_wait_seconds_bucket{queue="backlog",class="backlogged",le="60.0"}'
        values: 0x60
      - series: 'tanda_queue_wait_seconds_bucket{queue="backlog",class="backlogged",le="300.0"}'
        values: 0+60x60
      - series: 'tanda_queue_wait_seconds_bucket{queue="backlog",class="backlogged",le="+Inf"}'
        values: 0+60x60
      - series: 'tanda_queue_oldest_message_age_seconds{queue="backlog"}'
        values: 0+60x60
      - series: 'tanda_queue_demand{queue="backlog"}'
        values: 5x60
      - series: 'tanda_queue_messages_delivered_total{queue="backlog"}'
        values: 0+120x60
      - series: 'tanda_queue_attention{queue="backlog",state="growing",code="growing"}'
        values: _x21 1x40
      # A single job has waited long.
      - series: 'tanda_queue_wait_seconds_bucket{queue="once",class="quiet",le="60.0"}'
        values: 0x60
      - series: 'tanda_queue_wait_seconds_bucket{queue="once",class="quiet",le="300.0"}'
        values: 0x20 1x40
      - series: 'tanda_queue_wait_seconds_bucket{queue="once",class="quiet",le="+Inf"}'
        values: 0x20 1x40
      # The queue is paused while it holds a job, or its only tenant is paused.
      - series: 'tanda_queue_oldest_message_age_seconds{queue="paused"}'
        values: 0+60x60
      - series: 'tanda_queue_demand{queue="paused"}'
        values: 5x60
      - series: 'tanda_queue_messages_delivered_total{queue="paused"}'
        values: 7x60
      - series: 'tanda_queue_attention{queue="paused",state="stuck",code="paused"}'
        values: _x21 1x40
      - series: 'tanda_queue_paused{queue="paused"}'
        values: 1x60
      - series: 'tanda_queue_oldest_message_age_seconds{queue="tenant"}'
        values: 0+60x60
      - series: 'tanda_queue_demand{queue="tenant"}'
        values: 0x60
      - series: 'tanda_queue_messages_delivered_total{queue="tenant"}'
        values: 7x60
      - series: 'tanda_queue_attention{queue="tenant",state="stuck",code="paused"}'
        values: _x21 1x40
      # A program polls a dead-letter queue, and nothing reads another.
      - series: 'tanda_queue_wait_seconds_bucket{queue="jobs.dlq",class="quiet",le="60.0"}'
        values: 0x60
      - series: 'tanda_queue_wait_seconds_bucket{queue="jobs.dlq",class="quiet",le="300.0"}'
        values: 0+60x60
      - series: 'tanda_queue_wait_seconds_bucket{queue="jobs.dlq",class="quiet",le="+Inf"}'
        values: 0+60x60
      - series: 'tanda_queue_oldest_message_age_seconds{queue="failed"}'
        values: 0+60x60
      - series: 'tanda_queue_demand{queue="failed"}'
        values: 5x60
      - series: 'tanda_queue_messages_delivered_total{queue="failed"}'
        values: 7x60
      - series: 'tanda_queue_attention{queue="failed",state="failing",code="dead_letters"}'
        values: _x21 1x40
      # The broker lists neither a delay queue nor one with `needs-consumer: false`.
      - series: 'tanda_queue_oldest_message_age_seconds{queue="delay"}'
        values: 0+60x60
      - series: 'tanda_queue_demand{queue="delay"}'
        values: 5x60
      - series: 'tanda_queue_messages_delivered_total{queue="delay"}'
        values: 7x60
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="TandaQuietTenantsWait",alertstate="firing"}[1h])
        eval_time: 60m
        exp_samples: []
  - interval: 1m
    input_series:
      - series: 'up{job="tanda"}'
        values: 1x20 0x40
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaDown}
      - eval_time: 60m
        alertname: TandaDown
        exp_alerts:
          - exp_labels: {severity: critical, job: tanda}
            exp_annotations:
              summary: Prometheus cannot scrape the broker.
  - interval: 1m
    input_series:
      - series: 'tanda_queue_attention{instance="a",queue="jobs",state="failing",code="dropping"}'
        values: _x21 1x9 stale
      - series: 'tanda_queue_attention{instance="b",queue="jobs",state="stuck",code="no_consumer"}'
        values: _x32 1x10 stale
      - series: 'tanda_queue_attention{instance="a"}'
        values: 0x60
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaQueueNeedsAttention}
      # One alert continues across a change of the node and of the code.
      - eval_time: 32m
        alertname: TandaQueueNeedsAttention
        exp_alerts:
          - exp_labels: {severity: warning, queue: jobs}
            exp_annotations:
              summary: The queue is stuck, slow or loses work. Run `tanda status` for the remedy.
      - {eval_time: 50m, alertname: TandaQueueNeedsAttention}
  - interval: 1m
    input_series:
      - series: 'tanda_queue_attention{queue="failing_type",state="failing",code="failing_type"}'
        values: 1x5
      - series: 'tanda_queue_attention{queue="worker_lost",state="failing",code="worker_lost"}'
        values: 1x5
      - series: 'tanda_queue_attention{queue="missing",state="failing",code="missing_handler"}'
        values: 1x5
    alert_rule_test:
      - eval_time: 1m
        alertname: TandaJobTypeFailing
        exp_alerts:
          - exp_labels: {severity: warning, queue: failing_type}
            exp_annotations:
              summary: A type of job keeps failing. Fix the error that `tanda status` prints.
      - eval_time: 1m
        alertname: TandaJobLosesWorkers
        exp_alerts:
          - exp_labels: {severity: warning, queue: worker_lost}
            exp_annotations:
              summary: A job keeps losing its worker. Fix the handler of the job in `tanda status`.
      - eval_time: 1m
        alertname: TandaHandlerMissing
        exp_alerts:
          - exp_labels: {severity: warning, queue: missing}
            exp_annotations:
              summary: Workers lack a handler. Deploy it for the type that `tanda status` names.
  - interval: 1m
    input_series:
      - series: tanda_attention_warnings
        values: 0x20 1x40
    alert_rule_test:
      - {eval_time: 30m, alertname: TandaAttentionIncomplete}
      - eval_time: 60m
        alertname: TandaAttentionIncomplete
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The broker cannot tell the state of some queues. Run `tanda status`.
  - interval: 1m
    input_series:
      - series: 'tanda_alarm{resource="disk"}'
        values: 0x20 1x40
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaAlarm}
      - eval_time: 60m
        alertname: TandaAlarm
        exp_alerts:
          - exp_labels: {severity: critical, resource: disk}
            exp_annotations:
              summary: Publishing has stopped. Run `tanda health` for the cause.
  - interval: 1m
    input_series:
      - series: 'tanda_memory_restricted_bytes{scope="queue",vhost="/",queue="jobs"}'
        values: _x20 1000x40
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaMemoryRestricted}
      - eval_time: 50m
        alertname: TandaMemoryRestricted
        exp_alerts:
          - exp_labels: {severity: warning, scope: queue, vhost: /, queue: jobs}
            exp_annotations:
              summary: Publishers wait because of this queue's or virtual host's memory. Run `tanda health`.
  - interval: 1m
    input_series:
      - series: 'tanda_memory_used_bytes'
        values: 60x20 75x40
      - series: 'rabbitmq_resident_memory_limit_bytes'
        values: 100x61
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaMemoryHigh}
      - eval_time: 60m
        alertname: TandaMemoryHigh
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Memory use is above 70% of memory.limit. Add consumers or memory.
  - interval: 1m
    input_series:
      - series: 'rabbitmq_disk_space_available_bytes'
        values: 1000x20 1000-10x40
      - series: 'rabbitmq_disk_space_available_limit_bytes'
        values: 100x61
      - series: 'tanda_build_info'
        values: 1x61
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaDiskFilling}
      - eval_time: 60m
        alertname: TandaDiskFilling
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The disk alarm is expected within four hours. Add consumers or space.
  - interval: 1m
    input_series:
      - series: 'tanda_commit_duration_seconds_bucket{le="0.128"}'
        values: 0+60x20 1200x40
      - series: 'tanda_commit_duration_seconds_bucket{le="0.512"}'
        values: 0+60x61
      - series: 'tanda_commit_duration_seconds_bucket{le="+Inf"}'
        values: 0+60x61
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaSlowCommits}
      - eval_time: 60m
        alertname: TandaSlowCommits
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Syncs of the log take more than 250 ms. Check the disk.
  - interval: 1m
    input_series:
      - series: 'tanda_snapshot_failures_total'
        values: 0x20 1+1x40
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaSnapshotsFailing}
      - eval_time: 60m
        alertname: TandaSnapshotsFailing
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Snapshots fail, so the log grows. Check the broker's log.
  - interval: 1m
    input_series:
      - series: 'tanda_queue_oldest_message_age_seconds{queue="jobs"}'
        values: 1000x61
      - series: 'rabbitmq_queue_consumers{queue="jobs"}'
        values: 1x61
      - series: 'tanda_queue_messages_delivered_total{queue="jobs"}'
        values: 0+5x20 100x40
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaQueueStalled}
      - eval_time: 60m
        alertname: TandaQueueStalled
        exp_alerts:
          - exp_labels: {severity: warning, queue: jobs}
            exp_annotations:
              summary: The queue has consumers but delivers nothing. Run `tanda queue explain`.
  - interval: 1m
    input_series:
      - series: 'rabbitmq_queue_messages_ready{queue="jobs"}'
        values: 5x61
      - series: 'rabbitmq_queue_consumers{queue="jobs"}'
        values: 2x20 0x40
      - series: 'tanda_queue_messages_delivered_total{queue="jobs"}'
        values: 7x61
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaQueueLostConsumers}
      - eval_time: 60m
        alertname: TandaQueueLostConsumers
        exp_alerts:
          - exp_labels: {severity: warning, queue: jobs}
            exp_annotations:
              summary: The queue has jobs, and its consumers have left.
  - interval: 1m
    input_series:
      - series: 'tanda_queue_messages_parked{queue="jobs"}'
        values: 0x20 3x40
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaMessagesParked}
      - eval_time: 60m
        alertname: TandaMessagesParked
        exp_alerts:
          - exp_labels: {severity: warning, queue: jobs}
            exp_annotations:
              summary: The queue's on_enqueue script fails. Run `tanda queue explain`.
  - interval: 1m
    input_series:
      - series: 'tanda_messages_dead_lettered_total{reason="rejected"}'
        values: 0x20 1+1x40
      - series: 'tanda_messages_dead_lettered_total{reason="expired"}'
        values: 0+1x61
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaDeadLetters}
      - eval_time: 60m
        alertname: TandaDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, reason: rejected}
            exp_annotations:
              summary: Jobs keep failing. Run `tanda queue peek` on the dead-letter queue.
  - interval: 1m
    input_series:
      - series: 'rabbitmq_global_messages_unroutable_dropped_total'
        values: 0x20 1+1x40
      - series: 'tanda_build_info'
        values: 1x61
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaUnroutableMessages}
      - eval_time: 60m
        alertname: TandaUnroutableMessages
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Messages match no binding and are dropped. Check the routing keys.
  - interval: 1m
    input_series:
      - series: 'tanda_cluster_is_current'
        values: 1x20 0x40
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaNodeUnavailable}
      - eval_time: 60m
        alertname: TandaNodeUnavailable
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The node cannot serve requests. Run `tanda cluster status` against it.
  - interval: 1m
    input_series:
      - series: 'tanda_cluster_node_reachable{node="2"}'
        values: 1x20 0x40
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaNodeUnreachable}
      - eval_time: 60m
        alertname: TandaNodeUnreachable
        exp_alerts:
          - exp_labels: {severity: warning, node: "2"}
            exp_annotations:
              summary: A member of the cluster is missing. Start it, or remove it.
  - interval: 1m
    input_series:
      - series: 'tanda_cluster_node_disk_slow{node="2"}'
        values: 0x20 1x40
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaSlowDisk}
      - eval_time: 60m
        alertname: TandaSlowDisk
        exp_alerts:
          - exp_labels: {severity: warning, node: "2"}
            exp_annotations:
              summary: A node syncs much more slowly than the others. Check its disk.
  - interval: 1m
    input_series:
      - series: 'tanda_cluster_link_fault{instance="a",from="1",to="2",fault="dns"}'
        values: _x21 1x40
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaFaultyLink}
      - eval_time: 60m
        alertname: TandaFaultyLink
        exp_alerts:
          - exp_labels: {severity: warning, from: "1", to: "2", fault: dns}
            exp_annotations:
              summary: A link between two nodes has a fault. Run `tanda cluster status` for the cause.
  - interval: 1m
    input_series:
      - series: 'tanda_cluster_node_fault{instance="a",node="2",fault="flapping"}'
        values: _x21 1x40
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaNodeUnfit}
      - eval_time: 60m
        alertname: TandaNodeUnfit
        exp_alerts:
          - exp_labels: {severity: warning, node: "2", fault: flapping}
            exp_annotations:
              summary: A fault makes a node unfit to lead. Run `tanda health` against it.
  - interval: 1m
    input_series:
      - series: 'tanda_cluster_group_leader_id{group="2"}'
        values: 3x20 0x40
    alert_rule_test:
      - {eval_time: 20m, alertname: TandaGroupWithoutLeader}
      - eval_time: 60m
        alertname: TandaGroupWithoutLeader
        exp_alerts:
          - exp_labels: {severity: critical, group: "2"}
            exp_annotations:
              summary: The queues of a group stand still. Run `tanda cluster status --queues`.
  # The leader a fails after 30 minutes. One scrape has no leader, and then b reports.
  - interval: 1m
    input_series:
      - series: 'tanda_queue_oldest_message_age_seconds{instance="a",queue="stalled"}'
        values: 1000x30 stale
      - series: 'tanda_queue_oldest_message_age_seconds{instance="b",queue="stalled"}'
        values: _x32 1000x30
      - series: 'rabbitmq_queue_consumers{instance="a",queue="stalled"}'
        values: 1x30 stale
      - series: 'rabbitmq_queue_consumers{instance="b",queue="stalled"}'
        values: _x32 1x30
      - series: 'tanda_queue_messages_delivered_total{instance="a",queue="stalled"}'
        values: 7x30 stale
      - series: 'tanda_queue_messages_delivered_total{instance="b",queue="stalled"}'
        values: _x32 0x30
      - series: 'rabbitmq_queue_messages_ready{instance="a",queue="left"}'
        values: 5x30 stale
      - series: 'rabbitmq_queue_messages_ready{instance="b",queue="left"}'
        values: _x32 5x30
      - series: 'rabbitmq_queue_consumers{instance="a",queue="left"}'
        values: 1 0x29 stale
      - series: 'rabbitmq_queue_consumers{instance="b",queue="left"}'
        values: _x32 0x30
      - series: 'tanda_queue_messages_delivered_total{instance="a",queue="left"}'
        values: 7x30 stale
      - series: 'tanda_queue_messages_delivered_total{instance="b",queue="left"}'
        values: _x32 0x30
      - series: 'tanda_queue_messages_parked{instance="a",queue="jobs"}'
        values: 1x30 stale
      - series: 'tanda_queue_messages_parked{instance="b",queue="jobs"}'
        values: _x32 1x30
      - series: 'tanda_memory_restricted_bytes{instance="a",queue="jobs"}'
        values: 1x30 stale
      - series: 'tanda_memory_restricted_bytes{instance="b",queue="jobs"}'
        values: _x32 1x30
      - series: 'tanda_queues_unavailable{instance="a"}'
        values: 1x30 stale
      - series: 'tanda_queues_unavailable{instance="b"}'
        values: _x32 1x30
      - series: 'tanda_messages_dead_lettered_total{instance="a"}'
        values: 0+1x30 stale
      - series: 'tanda_messages_dead_lettered_total{instance="b"}'
        values: _x32 0+1x30
      - series: 'rabbitmq_global_messages_unroutable_dropped_total{instance="a"}'
        values: 0+1x30 stale
      - series: 'rabbitmq_global_messages_unroutable_dropped_total{instance="b"}'
        values: _x32 0+1x30
      - series: 'tanda_build_info{instance="a"}'
        values: 1x30 stale
      - series: 'tanda_build_info{instance="b"}'
        values: _x32 1x30
    promql_expr_test:
      # Each alert has fired in every minute since before the change, under the same labels.
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[29m30s]) == 30)
        eval_time: 55m
        exp_samples:
          - {labels: '{alertname="TandaQueueStalled"}', value: 1}
          - {labels: '{alertname="TandaQueueLostConsumers"}', value: 1}
          - {labels: '{alertname="TandaMessagesParked"}', value: 1}
          - {labels: '{alertname="TandaMemoryRestricted"}', value: 1}
          - {labels: '{alertname="TandaQueuesUnavailable"}', value: 1}
          - {labels: '{alertname="TandaDeadLetters"}', value: 1}
          - {labels: '{alertname="TandaUnroutableMessages"}', value: 1}

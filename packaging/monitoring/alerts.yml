# Prometheus alert rules for Tanda. TandaDown assumes that the scrape job is named "tanda".
#
# In a cluster, the series of a queue move to another node with a leader, and may be missing for a
# scrape. Their rules therefore drop the node's labels, and hold a condition for three minutes.
groups:
  - name: tanda
    rules:
      # Stopped workers cause no waits to be counted, so the second part looks at the oldest job.
      # Only the attention list knows whether a queue needs a consumer.
      - alert: TandaQuietTenantsWait
        expr: >-
          (
            histogram_quantile(0.95, sum without (instance, pod, class) (
              rate(tanda_queue_wait_seconds_bucket{class="quiet",queue!~".*\\.dlq"}[10m])
            )) > 60
            or max without (instance, pod) (last_over_time((
              tanda_queue_oldest_message_age_seconds > 60 and tanda_queue_demand > 0
              and rate(tanda_queue_messages_delivered_total[5m]) == 0
              and ignoring (state, code) tanda_queue_attention{state="stuck"} > 0
            )[3m:30s]))
          )
          unless max without (instance, pod) (last_over_time(tanda_queue_paused[3m])) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Tenants without a backlog wait over a minute. Add or restart workers, and run `tanda status`.
      - alert: TandaDown
        expr: up{job="tanda"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot scrape the broker.
      - alert: TandaNodeUnavailable
        expr: tanda_cluster_is_current == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node cannot serve requests. Run `tanda cluster status` against it.
      - alert: TandaNodeUnreachable
        expr: tanda_cluster_node_reachable == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A member of the cluster is missing. Start it, or remove it.
      - alert: TandaSlowDisk
        expr: tanda_cluster_node_disk_slow == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A node syncs much more slowly than the others. Check its disk.
      - alert: TandaFaultyLink
        expr: max without (instance, pod) (tanda_cluster_link_fault) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A link between two nodes has a fault. Run `tanda cluster status` for the cause.
      - alert: TandaNodeUnfit
        expr: max without (instance, pod) (tanda_cluster_node_fault) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A fault makes a node unfit to lead. Run `tanda health` against it.
      - alert: TandaGroupWithoutLeader
        expr: tanda_cluster_group_leader_id == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The queues of a group stand still. Run `tanda cluster status --queues`.
      - alert: TandaQueuesUnavailable
        expr: max without (instance, pod) (last_over_time(tanda_queues_unavailable[3m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Some queues do not answer. Run `tanda health` and `tanda queue list`.
      - alert: TandaAlarm
        expr: tanda_alarm == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Publishing has stopped. Run `tanda health` for the cause.
      - alert: TandaMemoryRestricted
        expr: max without (instance, pod) (last_over_time(tanda_memory_restricted_bytes[3m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Publishers wait because of this queue's or virtual host's memory. Run `tanda health`.
      - alert: TandaMemoryHigh
        expr: tanda_memory_used_bytes > 0.7 * rabbitmq_resident_memory_limit_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Memory use is above 70% of memory.limit. Add consumers or memory.
      - alert: TandaDiskFilling
        expr: >-
          predict_linear(rabbitmq_disk_space_available_bytes[30m], 4 * 3600)
          < rabbitmq_disk_space_available_limit_bytes
          and on (job, instance) tanda_build_info
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The disk alarm is expected within four hours. Add consumers or space.
      - alert: TandaSlowCommits
        expr: histogram_quantile(0.99, rate(tanda_commit_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Syncs of the log take more than 250 ms. Check the disk.
      - alert: TandaSnapshotsFailing
        expr: increase(tanda_snapshot_failures_total[30m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Snapshots fail, so the log grows. Check the broker's log.
      # The broker lists a queue only once its condition has lasted, so this rule does not wait.
      - alert: TandaQueueNeedsAttention
        expr: max without (instance, pod, state, code) (last_over_time(tanda_queue_attention[3m])) > 0
        labels: {severity: warning}
        annotations:
          summary: The queue is stuck, slow or loses work. Run `tanda status` for the remedy.
      - alert: TandaJobTypeFailing
        expr: >-
          max without (instance, pod, state, code)
          (last_over_time(tanda_queue_attention{code="failing_type"}[3m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A type of job keeps failing. Fix the error that `tanda status` prints.
      - alert: TandaJobLosesWorkers
        expr: >-
          max without (instance, pod, state, code)
          (last_over_time(tanda_queue_attention{code="worker_lost"}[3m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A job keeps losing its worker. Fix the handler of the job in `tanda status`.
      - alert: TandaHandlerMissing
        expr: >-
          max without (instance, pod, state, code)
          (last_over_time(tanda_queue_attention{code="missing_handler"}[3m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Workers lack a handler. Deploy it for the type that `tanda status` names.
      - alert: TandaAttentionIncomplete
        expr: max without (instance, pod) (last_over_time(tanda_attention_warnings[3m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The broker cannot tell the state of some queues. Run `tanda status`.
      - alert: TandaQueueStalled
        expr: >-
          max without (instance, pod) (last_over_time((
            tanda_queue_oldest_message_age_seconds > 900 and rabbitmq_queue_consumers > 0
            and rate(tanda_queue_messages_delivered_total[5m]) == 0
          )[3m:30s]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The queue has consumers but delivers nothing. Run `tanda queue explain`.
      - alert: TandaQueueLostConsumers
        expr: >-
          max without (instance, pod) (last_over_time((
            rabbitmq_queue_messages_ready{queue!=""} > 0 and rabbitmq_queue_consumers == 0
            and rate(tanda_queue_messages_delivered_total[5m]) == 0
          )[3m:30s]))
          and max without (instance, pod) (max_over_time(rabbitmq_queue_consumers[1d])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The queue has jobs, and its consumers have left.
      - alert: TandaMessagesParked
        expr: max without (instance, pod) (last_over_time(tanda_queue_messages_parked[3m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The queue's on_enqueue script fails. Run `tanda queue explain`.
      - alert: TandaDeadLetters
        expr: >-
          sum without (instance, pod)
          (rate(tanda_messages_dead_lettered_total{reason!="expired"}[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Jobs keep failing. Run `tanda queue peek` on the dead-letter queue.
      - alert: TandaUnroutableMessages
        expr: >-
          sum without (instance, pod) (
            rate(rabbitmq_global_messages_unroutable_dropped_total[5m])
            and on (job, instance) last_over_time(tanda_build_info[5m])
          ) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Messages match no binding and are dropped. Check the routing keys.

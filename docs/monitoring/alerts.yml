# Alert rules for the scrape of /v1/deployment/metrics by the job "durable-raft" (docs/operate/monitoring.md).
# `durable_raft_finding` has the findings of /v1/deployment/health, which also names the nodes.
groups:
  - name: durable-raft
    rules:
      - alert: DurableRaftScrapeFails
        expr: up{job="durable-raft"} == 0 or absent(up{job="durable-raft"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The deployment does not answer the scrape, so no other alert can fire.
          description: Check the address, the token, and the status of Cloudflare.

      - alert: DurableRaftUnavailable
        expr: durable_raft_group_available == 0 unless on (job, instance, group) durable_raft_finding{code="start_failed"}
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The group {{ $labels.group }} has no leader or no majority, so writes wait.
          description: Run `raftctl status --group {{ $labels.group }}`. Use `raftctl recover` only if the majority is permanently lost.

      - alert: DurableRaftStartFails
        expr: durable_raft_finding{code="start_failed"}
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The code of the group {{ $labels.group }} does not start or migrate, so its calls fail.
          description: Run `raftctl status --all`, which prints the exception. Deploy corrected code, or roll back.

      - alert: DurableRaftManyGroupsFail
        # The other metrics name up to 50 groups of a binding, the critical ones first.
        expr: |
          sum by (job, instance, binding) (
            durable_raft_class_groups_failing{code!~"unconfirmed|node_down|node_lags|one_voter|two_voters|work_failing"}
          ) > 50
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: More than 50 groups of {{ $labels.binding }} fail.
          description: Run `raftctl status --all`, which lists them.

      - alert: DurableRaftWorkFails
        # One alert for a binding, with the number of effects that wait.
        expr: |
          durable_raft_class_work{state="waiting"}
            and on (job, instance, binding) sum by (job, instance, binding) (durable_raft_class_work) > 0
        labels: { severity: warning }
        annotations:
          summary: Work of {{ $labels.binding }} has failed for five minutes or is set aside, and {{ $value }} effects wait behind it.
          description: Run `raftctl work list {{ $labels.binding }}`, which prints the errors.

      - alert: DurableRaftStoreFull
        # A store with some space left refuses large writes.
        expr: |
          group by (job, instance, group) (
            durable_raft_finding{code="store_full"}
              or increase(durable_raft_requests_refused_total{reason="store_full"}[5m]) > 0
          )
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The group {{ $labels.group }} is full, and refuses writes that enlarge it.
          description: Delete keys, compact the history, or spread the data over more groups.

      - alert: DurableRaftDataDiffers
        expr: durable_raft_finding{code=~"data_differs|data_disputed"}
        labels: { severity: critical }
        annotations:
          summary: The nodes of the group {{ $labels.group }} have different data.
          description: A node that differs from a majority is rebuilt automatically. Without a majority, decide which node is right and replace the others.

      - alert: DurableRaftNodeRebuilt
        # A rebuild can begin and end between two scrapes, and its counter appears with the first one.
        expr: |
          increase(durable_raft_rebuilds_total[30m]) > 0
            or (durable_raft_rebuilds_total unless last_over_time(durable_raft_rebuilds_total[1d] offset 30m))
        labels: { severity: warning }
        annotations:
          summary: The node {{ $labels.node }} of the group {{ $labels.group }} had different data, and was rebuilt.
          description: Clients may have read wrong data from it. See `divergence` in the logs, and please report it.

      - alert: DurableRaftAwaitsRestore
        expr: durable_raft_finding{code="awaits_restore"}
        labels: { severity: critical }
        annotations:
          summary: The group {{ $labels.group }} has started empty, and awaits a restore.
          description: Run `raftctl status --all`, which prints the command that restores it.

      - alert: DurableRaftRestoreUnfinished
        expr: durable_raft_finding{code="restore_unfinished"}
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: A restore into the group {{ $labels.group }} has not finished.
          description: Repeat its command, or keep the group as it is with `raftctl restore --into GROUP --abandon`.

      - alert: DurableRaftNodeBroken
        expr: durable_raft_finding{code=~"storage_lost|node_paused|later_format|platform_limit"}
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: A node of the group {{ $labels.group }} takes no part ({{ $labels.code }}).
          description: Run `raftctl status --group {{ $labels.group }}`, which names the node and what to do.

      - alert: DurableRaftNodeMissing
        expr: durable_raft_finding{code=~"node_down|node_cut_off"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The group {{ $labels.group }} works without one of its nodes ({{ $labels.code }}).
          description: A node that returns catches up automatically. `raftctl members replace` replaces one that is permanently lost.

      - alert: DurableRaftStoreFilling
        expr: durable_raft_finding{code=~"store_nearly_full|store_filling"}
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The group {{ $labels.group }} will soon be full.
          description: Delete keys, compact the history, or spread the data over more groups.

      - alert: DurableRaftBackupMissing
        expr: durable_raft_finding{code=~"backup_failed|backup_old|backup_unmatched"}
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The group {{ $labels.group }} has no current backup ({{ $labels.code }}).
          description: Run `raftctl backup --group {{ $labels.group }}`, which prints the reason, and check the cron trigger.

      - alert: DurableRaftNeedsAttention
        expr: durable_raft_finding{code=~"calls_failed|unconfirmed|node_slow|node_lags|members_changing|one_voter|two_voters|region_shared|node_displaced|versions_differ|maintenance|misconfigured|monitor_down|groups_unchecked"}
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The finding {{ $labels.code }} has lasted for an hour.
          description: Run `raftctl status --all`, which says what to do.

      - alert: DurableRaftRequestsFail
        expr: |
          sum by (job, instance, group) (rate(durable_raft_http_requests_total{status=~"5.."}[10m]))
            > 0.05 * sum by (job, instance, group) (rate(durable_raft_http_requests_total[10m]))
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: More than 5% of the requests to the group {{ $labels.group }} fail.
          description: Run `raftctl status --group {{ $labels.group }}`. The dashboard shows their statuses and tokens.

      - alert: DurableRaftOverloaded
        expr: sum by (job, instance, group) (rate(durable_raft_requests_refused_total{reason="overloaded"}[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The group {{ $labels.group }} has more load than it can serve.
          description: Spread the keys over more groups, or send writes in batches.

# Every gateway reports every node, and a node may be scraped itself. So each rule first reduces the reports of a node to one.
# A gateway that is cut off sees failures that the others do not: the best report counts.
groups:
  - name: beam
    rules:
      - alert: BeamUnreachable
        # The range remembers a cluster whose gateways are all down.
        expr: |
          (group by (cluster) (last_over_time(beam_cluster_up[1d])) unless on (cluster) beam_cluster_up == 1)
          or absent_over_time(beam_cluster_up[1d])
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No gateway reaches the cluster. Check gateways and api nodes.

      - alert: BeamNoLeader
        # A leader without a majority may still consider itself the leader.
        expr: |
          (group by (cluster) (beam_node_up) unless on (cluster) beam_log_is_leader == 1)
          or 2 * count by (cluster) (group by (cluster, node) (beam_log_voters)) <= max by (cluster) (beam_log_voters)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The log has no leader or no quorum, so writes fail. Start the log nodes.

      - alert: BeamUnavailable
        expr: min by (cluster) (beam_cluster_findings{severity="unavailable"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Writes or queries fail. Run `beam status`.

      - alert: BeamDatacenterDown
        # A gateway that is cut off reports the other datacenters as down, and they report its own. Their majority counts.
        expr: avg by (cluster, datacenter) (beam_cluster_datacenter_down) > 0.5
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Datacenter {{ $labels.datacenter }} is down. Run `beam status` to see what still works.

      - alert: BeamPartitionMissing
        expr: |
          max by (cluster, datacenter) (beam_cluster_replicas) == 0
          unless avg by (cluster, datacenter) (beam_cluster_datacenter_down) > 0.5
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Datacenter {{ $labels.datacenter }} has no replica of some partition. Run `beam status`.

      - alert: BeamViewsStopped
        expr: max by (cluster) (beam_cluster_stopped_views) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Views have stopped applying the log. Run `beam status` to see why.

      - alert: BeamCallsFail
        # The other outcomes are caused by the client. That includes `deadline`: it chooses its query and its time limit.
        expr: |
          sum by (cluster, call) (max by (cluster, node, call, outcome) (rate(beam_calls_total{
            call=~"query|update|transact|graph|history|revert",
            outcome=~"internal|overloaded|unavailable|no_quorum|outcome_unknown|storage"}[5m])))
          / sum by (cluster, call) (max by (cluster, node, call, outcome) (rate(beam_calls_total{outcome!="cancelled"}[5m])))
          > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of {{ $labels.call }} calls fail. See their outcomes on the dashboard."

      - alert: BeamRequestsFail
        # Also what no node sees: a gateway that is full or cannot read its tokens, and responses that break off after status 200.
        # The worst route counts, so that a busy one cannot hide it. Health checks fail on purpose while a gateway stops.
        expr: |
          max by (cluster, instance) (
            sum by (cluster, instance, route) (rate(beam_http_errors_total{
              route!~"/health.*",
              cause=~"internal|overloaded|unavailable|disconnected|no_quorum|outcome_unknown|storage"}[5m]))
            / sum by (cluster, instance, route) (rate(beam_http_request_duration_seconds_count[5m])))
          > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail. Check its log."

      - alert: BeamCannotLoseDatacenter
        expr: |
          (max by (cluster, datacenter) (beam_cluster_datacenter_may_be_lost) == 0)
          and on (cluster) count by (cluster) (group by (cluster, datacenter) (beam_cluster_datacenter_may_be_lost)) >= 3
          unless on (cluster) avg by (cluster, datacenter) (beam_cluster_datacenter_down) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The loss of datacenter {{ $labels.datacenter }} would stop writes or queries. Run `beam status`.

      - alert: BeamDegraded
        expr: min by (cluster) (beam_cluster_findings{severity="degraded"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The next failure may cause an outage, or requests are slower. Run `beam status`.

      - alert: BeamNodeDown
        expr: |
          max by (cluster, datacenter, node) (beam_node_up) == 0
          unless on (cluster, datacenter) avg by (cluster, datacenter) (beam_cluster_datacenter_down) > 0.5
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} does not respond. Check its machine and its log."

      - alert: BeamQueryQuarantined
        expr: max by (cluster) (beam_cluster_quarantined_queries) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A query is refused, because nodes ended or hung under it. Run `beam status`.

      - alert: BeamBackupBehind
        expr: min by (cluster, url) (beam_backup_lag_seconds) > 60
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The backup in {{ $labels.url }} lacks the writes of {{ $value | humanizeDuration }}. Run `beam status`.

      - alert: BeamBackupNotRestorable
        # A first base takes some time.
        expr: max by (cluster, url) (beam_backup_restorable) == 0
        for: 1h
        labels: { severity: critical }
        annotations:
          summary: The newest data cannot be restored from {{ $labels.url }}, because it has no base. Run `beam status`.

      - alert: BeamBackupUnproved
        expr: |
          max by (cluster, url) (beam_backup_drill_passed) == 0
          or time() - max by (cluster, url) (beam_backup_drill_time_seconds) > 3 * 86400
          or (
            max by (cluster, url) (beam_backup_restorable)
            and max by (cluster, url) (beam_backup_restorable offset 3d)
            unless max by (cluster, url) (beam_backup_drill_passed)
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: No drill of {{ $labels.url }} has passed in three days, or the last one has failed. Run `beam backup drill`.

      - alert: BeamGatewayDown
        expr: group by (instance) (up{job="beam"} == 0 or beam_cluster_up == 0)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped, or reaches no api node. Check its log and the token."

      - alert: BeamCallsSlow
        expr: |
          histogram_quantile(0.99, sum by (cluster, datacenter, call, le) (max by (cluster, datacenter, node, call, le) (
            rate(beam_call_duration_seconds_bucket{call=~"query|update|transact"}[5m])))) > 2.5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The p99 of {{ $labels.call }} calls is above 2.5 s. Check queues, lag and round trips.

      - alert: BeamNodeDegraded
        # A lossy link has an alert of its own, which fires once for all nodes that use it. Small buffers are only a notice.
        expr: max by (cluster, datacenter, node, kind) (beam_node_findings{kind!~"lossy_link|small_buffers"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} reports {{ $labels.kind }}. Run `beam status` for the figures and the remedy."

      - alert: BeamLinkLossy
        expr: |
          sum by (cluster, datacenter, to) (max by (cluster, datacenter, node, to) (rate(beam_node_packets_lost_total[2m])))
          / sum by (cluster, datacenter, to) (max by (cluster, datacenter, node, to) (rate(beam_node_packets_sent_total[2m])))
          > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The link from {{ $labels.datacenter }} to {{ $labels.to }} loses {{ $value | humanizePercentage }} of its packets."

      - alert: BeamLogReopened
        expr: max by (cluster, datacenter, node) (increase(beam_log_reopenings_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The files of the log on {{ $labels.node }} have failed for a while. Read its log, and check its disk."

      - alert: BeamDiskLow
        expr: |
          min by (cluster, datacenter, node) (beam_log_disk_free_bytes) < 5 * 2^30
          or min by (cluster, datacenter, node) (beam_view_disk_free_bytes) < 5 * 2^30
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has {{ $value | humanize1024 }}B free. Enlarge its disk, or see `beam log info`."

      - alert: BeamAuditLinesLost
        expr: increase(beam_audit_lost_lines_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Requests are missing from the audit file of {{ $labels.instance }}. Check its disk and its log.

      - alert: BeamCertificateExpires
        expr: |
          max by (cluster, datacenter, node) (beam_node_certificate_expiry_time_seconds) - time() < 14 * 86400
          or max by (cluster, instance, certificate) (beam_http_certificate_expiry_time_seconds) - time() < 14 * 86400
          or min by (cluster, client) (beam_client_certificate_expiry_time_seconds) - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A certificate of {{ or $labels.node $labels.client $labels.instance }} expires within 14 days. Renew it, and copy it there.

      - alert: BeamAuthorityExpires
        expr: min by (cluster) (beam_cluster_authority_expiry_time_seconds) - time() < 180 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The certificate authority expires within 180 days. Run `beam cert ca --roll`, and distribute ca.pem.

      - alert: BeamNodeWaitsForTurn
        expr: max by (cluster, node) (beam_node_waits_for_turn) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} was told to stop, and the cluster still needs it. Its log says which node is missing."

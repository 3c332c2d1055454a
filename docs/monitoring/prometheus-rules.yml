# Alerting rules for Bursar. They expect one scrape job for each cluster, whose name starts with "bursar", with all authority nodes.
groups:
  - name: bursar
    rules:
      # Every node reports the same alerts. A node that is not ready is left out, because its state may be old.
      # Nodes of version 0.1.0 have no bursar_ready, and count as ready.
      - alert: BursarAlert
        expr: max by (job, kind, severity) (bursar_alerts_needing_attention unless on (job, instance) bursar_ready == 0) > 0
        for: 1m
        annotations:
          summary: "{{ $value }} {{ $labels.severity }} alerts of the kind {{ $labels.kind }} need attention"
          description: "Run `bursar alert list --filter kind={{ $labels.kind }}`. `bursar alert show ID` checks the remedy."

      # Bursar cannot report the following problems itself: without a leader, it raises no alerts and sends no notifications.
      - alert: BursarNoLeader
        expr: count by (job) (bursar_raft_is_leader) unless count by (job) (bursar_raft_is_leader == 1 unless on (job, instance) bursar_ready == 0)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No authority node of {{ $labels.job }} is a leader with a quorum"
          description: "The authority accepts no changes. Run `bursar status`, and start the nodes that it names."

      - alert: BursarClusterUnreachable
        expr: max by (job) (up{job=~"bursar.*"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No authority node of {{ $labels.job }} can be scraped"
          description: "Run `bursar status`. If the nodes answer, check the token and the certificate authority of the scrape job."

      - alert: BursarNodeUnreachable
        expr: up{job=~"bursar.*"} == 0 and on (job) max by (job) (up) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Authority node {{ $labels.instance }} cannot be scraped"
          description: "Run `bursar doctor --dir DIRECTORY` on its machine."

      - alert: BursarNodeStalled
        expr: bursar_raft_stalled == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Authority node {{ $labels.instance }} makes no progress"
          description: "Run `bursar status`, which names the cause. Check the node's disk."

      # Leadership transfers do not count.
      - alert: BursarFrequentElections
        expr: max by (job) (bursar_raft_recent_elections) > 3
        labels:
          severity: warning
        annotations:
          summary: "The leader of {{ $labels.job }} was lost more than three times in 15 minutes"
          description: "Check the network between the authority nodes, and the latency of their disks."

      # This continues the rules of prometheus-alerts.yaml. Outside the chart, a server without a vote can be intended.
      - alert: ZooKeeperPodsWithoutVote
        expr: synced_observers{job="zookeeper-@CLUSTER@"} + synced_non_voting_followers{job="zookeeper-@CLUSTER@"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} pods of @CLUSTER@ serve without a vote, so fewer may fail than it seems. Run `helm upgrade` or `helm rollback` with their hooks; where those cannot run, set the value hooks=false."

# For `rule_files` in prometheus.yml. Each summary says what to do.
# Apache ZooKeeper 3.10 appends `_total` to the names of counters, so each counter is queried under both names.
groups:
  - name: zookeeper-@CLUSTER@
    rules:
      - alert: ZooKeeperServerDown
        expr: up{job="zookeeper-@CLUSTER@"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer. `zkctl status -i @INVENTORY@` shows why, `zkctl start -i @INVENTORY@` starts what is stopped. If the members have changed, `zkctl render --monitoring -i @INVENTORY@` has the new targets."
      - alert: ZooKeeperNoServerAnswers
        expr: absent(up{job="zookeeper-@CLUSTER@"} == 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus reaches no server of @CLUSTER@. `zkctl status -i @INVENTORY@` shows whether they run. If the members have changed, `zkctl render --monitoring -i @INVENTORY@` has the new targets."
      - alert: ZooKeeperNoLeader
        # Only a leader reports `learners`. A follower (`synced_observers`) or an observer has a leader too, which need not be a target.
        # A standalone server needs no leader. Unlike a read-only member, it has no quorum size and has never been in an election.
        expr: group by (job) (up{job="zookeeper-@CLUSTER@"} == 1) unless on (job) (learners{job="zookeeper-@CLUSTER@"} or synced_observers{job="zookeeper-@CLUSTER@"} or observer_master_id{job="zookeeper-@CLUSTER@"} or (uptime{job="zookeeper-@CLUSTER@"} unless quorum_size{job="zookeeper-@CLUSTER@"} and (looking_count{job="zookeeper-@CLUSTER@"} or looking_count_total{job="zookeeper-@CLUSTER@"}) == 0))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No server of @CLUSTER@ that answers has a leader, so no client can write through them. `zkctl check -i @INVENTORY@` says why."
      - alert: ZooKeeperLeaderNotScraped
        expr: group by (job) (synced_observers{job="zookeeper-@CLUSTER@"} or observer_master_id{job="zookeeper-@CLUSTER@"}) unless on (job) learners{job="zookeeper-@CLUSTER@"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "@CLUSTER@ has a leader, but Prometheus does not get its metrics. If the members have changed, `zkctl render --monitoring -i @INVENTORY@` has the new targets."
      - alert: ZooKeeperNotServing
        expr: up{job="zookeeper-@CLUSTER@"} == 1 unless on (instance) uptime{job="zookeeper-@CLUSTER@"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} runs and serves no clients: it has no leader. `zkctl status -i @INVENTORY@` may name the cause. `zkctl check -i @INVENTORY@` says whether the others can be reached, `zkctl logs -i @INVENTORY@` what it lacks."
      - alert: ZooKeeperVoterMissing
        expr: synced_followers{job="zookeeper-@CLUSTER@"} < quorum_size{job="zookeeper-@CLUSTER@"} - 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} leads, and {{ $value }} followers are synchronised: a voter is missing. `zkctl status -i @INVENTORY@` names it; start it, or replace it with `zkctl replace NODE --host HOST -i @INVENTORY@`."
      - alert: ZooKeeperWritesRefused
        expr: writes_refused{job="zookeeper-@CLUSTER@"} == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses writes, because disks are full. Free some space on its host; then it goes on by itself. `zkctl status -i @INVENTORY@` has a command that deletes old snapshots and logs."
      - alert: ZooKeeperTreeNearLimit
        expr: tree_bytes{job="zookeeper-@CLUSTER@"} > 0.8 * tree_limit_bytes{job="zookeeper-@CLUSTER@"}
        labels: { severity: warning }
        annotations:
          summary: "The tree takes over 80 % of the memory that {{ $labels.instance }} has for it; at the limit, writes that grow it fail. `zkctl data du -i @INVENTORY@` shows the largest subtrees."
      - alert: ZooKeeperDiskLow
        expr: disk_low{job="zookeeper-@CLUSTER@"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full, so that server leaves the leadership to others. Free some space on its host. `zkctl status -i @INVENTORY@` has a command that deletes old snapshots and logs."
      - alert: ZooKeeperDiskFull
        expr: disk_full{job="zookeeper-@CLUSTER@"} == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full, so the ensemble cannot count on that server. Free some space on its host. `zkctl status -i @INVENTORY@` has a command that deletes old snapshots and logs."
      - alert: ZooKeeperValueNearLimit
        expr: largest_value_bytes{job="zookeeper-@CLUSTER@"} > 0.75 * jute_maxbuffer_bytes{job="zookeeper-@CLUSTER@"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A znode's value has over 75 % of the jute.maxbuffer of {{ $labels.instance }}; beyond that limit, writes fail. `zkctl status -i @INVENTORY@` names the znode."
      - alert: ZooKeeperChildListNearLimit
        expr: largest_child_list_bytes{job="zookeeper-@CLUSTER@"} > 0.75 * jute_maxbuffer_bytes{job="zookeeper-@CLUSTER@"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A list of children has over 75 % of the jute.maxbuffer of {{ $labels.instance }}; beyond that limit, Java clients cannot read it. `zkctl status -i @INVENTORY@` names the znode."
      - alert: ZooKeeperSequenceNearLimit
        expr: highest_sequence_number{job="zookeeper-@CLUSTER@"} > 0.8 * 2147483647
        labels: { severity: warning }
        annotations:
          summary: "A znode at {{ $labels.instance }} has used over 80 % of its sequence numbers, one for each create of a child; at the end, sequential creates repeat a number or fail. `zkctl status -i @INVENTORY@` names the znode."
      - alert: ZooKeeperMaxBufferDiffers
        expr: jute_maxbuffer_bytes{job="zookeeper-@CLUSTER@"} < scalar(max(jute_maxbuffer_bytes{job="zookeeper-@CLUSTER@"}))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a lower jute.maxbuffer than another server, so large writes fail through it. Give all servers the highest value."
      - alert: ZooKeeperAddressAtLimit
        expr: address_connections_highest{job="zookeeper-@CLUSTER@"} >= (address_connections_limit{job="zookeeper-@CLUSTER@"} > 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One client address has used up maxClientCnxns at {{ $labels.instance }}, and its further connections are refused. `zkctl status -i @INVENTORY@` names the address."
      - alert: ZooKeeperElections
        expr: increase(looking_count{job="zookeeper-@CLUSTER@"}[15m]) > 3 or increase(looking_count_total{job="zookeeper-@CLUSTER@"}[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has had repeated leader elections. `zkctl logs -i @INVENTORY@` says why it lost the last ones: mostly the network, or a slow disk."
      - alert: ZooKeeperSlowDisk
        expr: rate(fsynctime_sum{job="zookeeper-@CLUSTER@"}[5m]) / rate(fsynctime_count{job="zookeeper-@CLUSTER@"}[5m]) > 100
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} takes {{ $value }} ms for a write. See what else writes there, or give the txn log a disk of its own (`dataLogDir`)."
      - alert: ZooKeeperRequestsWait
        expr: outstanding_requests{job="zookeeper-@CLUSTER@"} > 100
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} requests wait at {{ $labels.instance }}. The log names slow operations with what they wait for: `zkctl logs -i @INVENTORY@`."
      - alert: ZooKeeperMainLoopBusy
        expr: rate(main_loop_cpu_seconds_total{job="zookeeper-@CLUSTER@"}[5m]) > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The main loop of {{ $labels.instance }} takes {{ $value | humanizePercentage }} of a core, and cannot use a second one. `zkctl ui -i @INVENTORY@` shows the busy clients under Sessions. For reads, add observers, or cores (and raise `zkctl.fronts` if it is set); writes need a faster core."
      - alert: ZooKeeperDatabaseDiffers
        expr: increase(digest_mismatches_count{job="zookeeper-@CLUSTER@"}[5m]) > 0 or increase(digest_mismatches_count_total{job="zookeeper-@CLUSTER@"}[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "The database of {{ $labels.instance }} differs from its leader's. Either may be the wrong one, so delete neither. `zkctl status -i @INVENTORY@` compares the servers; the manual's page on disaster recovery has the repair."
      - alert: ZooKeeperFewFilesLeft
        expr: open_file_descriptor_count{job="zookeeper-@CLUSTER@"} / max_file_descriptor_count{job="zookeeper-@CLUSTER@"} > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses more than 80 % of its file descriptors. `zkctl ui -i @INVENTORY@` shows under Sessions which clients have many connections; or raise the limit (`LimitNOFILE` in its unit)."
      - alert: ZooKeeperCertificateEnds
        expr: certificate_left_seconds{job="zookeeper-@CLUSTER@"} < @CERTIFICATE_DAYS@ * 86400
        labels: { severity: warning }
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}. `zkctl deploy -i @INVENTORY@` renews those that zkctl makes."

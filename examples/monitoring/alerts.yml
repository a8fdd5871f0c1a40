# Alerts for had. `promtool test rules alerts_test.yml` tests them.
# critical: clients notice it. warning: they will, if one more thing fails. info: it has ended; look why.
groups:
  - name: had
    rules:
      - alert: HadGroupDown
        expr: >
          max by (cluster, group) (had_group_down) == 1
          unless max by (cluster, group) (had_group_maintenance) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Nobody serves group {{ $labels.group }}."
          action: "Run `hactl why {{ $labels.group }}` on any node: it says what failed, and what to do."

      - alert: HadGroupUnwell # as without its database, or with an expired certificate
        expr: max by (cluster, group) (had_group_unwell) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Group {{ $labels.group }} gives wrong answers."
          action: "Run `hactl why {{ $labels.group }}` on any node, and look at what all nodes need."

      - alert: HadBalancerDown
        expr: max by (cluster) (had_balancer_down) == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "No httpd in front of cluster {{ $labels.cluster }} serves."
          action: "Run `hactl balancer status`; start httpd, or look at its log and its way to the Tomcats."

      - alert: HadNoLeader
        expr: sum by (cluster) (had_raft_leader or 0 * up{job="had"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No majority of cluster {{ $labels.cluster }} is up: no floating address answers."
          action: "Start the nodes that are down; `hactl status` on one that runs names them."

      - alert: HadTwoOwners
        expr: sum by (cluster, group) (had_group_serving) > 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Two nodes serve group {{ $labels.group }}: the cluster is in two parts."
          action: "Run `systemctl disable --now had` on the nodes that `hactl cluster force-quorum` left behind."

      - alert: HadGroupBlocked
        expr: max by (cluster, group) (had_group_blocked) == 1
        labels: { severity: critical }
        annotations:
          summary: "A service of group {{ $labels.group }} runs where it should be stopped, possibly on two nodes."
          action: "Run `hactl status` to find the node, and stop the process there."

      - alert: HadAgentDown
        expr: up{job="had"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The agent at {{ $labels.instance }} does not answer."
          action: "Look whether the machine is on, then at `systemctl status had` there."

      - alert: HadAgentStuck
        expr: had_live == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The agent at {{ $labels.instance }} makes no progress."
          action: "Run `journalctl -u had` there, then `systemctl restart had`; services go on running."

      - alert: HadNoStandby
        expr: >
          max by (cluster, group) (had_group_ready_standbys) == 0
          unless max by (cluster, group) (had_group_state{state="offline"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No other node can take group {{ $labels.group }}."
          action: "Run `hactl group show {{ $labels.group }}`: it says for each node why not."

      - alert: HadNoVoterToSpare
        expr: max by (cluster) (had_raft_voters_spare) <= 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One more lost node stops cluster {{ $labels.cluster }}."
          action: "Run `hactl status`: it names the node that is missing. Two nodes need a witness."

      - alert: HadWarnings
        expr: max by (cluster) (had_warnings) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ $labels.cluster }} has {{ $value }} warnings."
          action: "Run `hactl status`: each warning says what to do."

      - alert: HadMaintenanceForgotten
        expr: >
          max by (cluster, group) (had_group_maintenance) == 1
          or max by (cluster, group) (had_resource_maintenance) == 1
          or max by (cluster, node) (had_node_maintenance) == 1
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $labels.group }}{{ $labels.node }} has been under maintenance for a day: nothing fails over there.
          action: "End it with `hactl maintenance off`, if nobody works on it."

      - alert: HadFailedOver
        expr: max by (cluster, group) (increase(had_group_owner_changes_total{planned="false"}[15m])) > 0
        labels: { severity: info }
        annotations:
          summary: "Group {{ $labels.group }} failed over."
          action: "Run `hactl why {{ $labels.group }}`, and repair what failed."

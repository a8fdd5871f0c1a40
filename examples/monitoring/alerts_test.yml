# Run by `promtool test rules alerts_test.yml`: each alert fires when it should, and none in a healthy cluster.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: a healthy cluster
    interval: 15s
    input_series:
      - { series: 'up{cluster="idm", instance="10.0.0.11:7402", job="had"}', values: "1x200" }
      - { series: 'up{cluster="idm", instance="10.0.0.12:7402", job="had"}', values: "1x200" }
      - { series: 'had_raft_leader{cluster="idm", instance="10.0.0.11:7402", job="had"}', values: "0x200" }
      - { series: 'had_raft_leader{cluster="idm", instance="10.0.0.12:7402", job="had"}', values: "1x200" }
      - { series: 'had_live{cluster="idm", instance="10.0.0.11:7402", job="had"}', values: "1x200" }
      - { series: 'had_live{cluster="idm", instance="10.0.0.12:7402", job="had"}', values: "1x200" }
      - series: 'had_group_serving{cluster="idm", instance="10.0.0.11:7402", job="had", group="web"}'
        values: "1x200"
      - series: 'had_group_serving{cluster="idm", instance="10.0.0.12:7402", job="had", group="web"}'
        values: "0x200"
      - { series: 'had_group_down{cluster="idm", instance="10.0.0.12:7402", job="had", group="web"}', values: "0x200" }
      - series: 'had_group_maintenance{cluster="idm", instance="10.0.0.12:7402", job="had", group="web"}'
        values: "0x200"
      - series: 'had_group_ready_standbys{cluster="idm", instance="10.0.0.12:7402", job="had", group="web"}'
        values: "1x200"
      - { series: 'had_raft_voters_spare{cluster="idm", instance="10.0.0.12:7402", job="had"}', values: "1x200" }
      - { series: 'had_balancer_down{cluster="idm", instance="10.0.0.12:7402", job="had"}', values: "0x200" }
      - { series: 'had_warnings{cluster="idm", instance="10.0.0.12:7402", job="had"}', values: "0x200" }
      - series: >-
          had_group_owner_changes_total{cluster="idm", instance="10.0.0.11:7402", job="had", group="web",
          planned="false"}
        values: "0x200"
      - series: >-
          had_group_owner_changes_total{cluster="idm", instance="10.0.0.11:7402", job="had", group="web",
          planned="true"}
        values: "0+1x200"
    alert_rule_test:
      - { eval_time: 45m, alertname: HadGroupDown }
      - { eval_time: 45m, alertname: HadGroupUnwell }
      - { eval_time: 45m, alertname: HadBalancerDown }
      - { eval_time: 45m, alertname: HadNoLeader }
      - { eval_time: 45m, alertname: HadTwoOwners }
      - { eval_time: 45m, alertname: HadAgentDown }
      - { eval_time: 45m, alertname: HadAgentStuck }
      - { eval_time: 45m, alertname: HadNoStandby }
      - { eval_time: 45m, alertname: HadNoVoterToSpare }
      - { eval_time: 45m, alertname: HadWarnings }
      - { eval_time: 45m, alertname: HadMaintenanceForgotten }
      - { eval_time: 45m, alertname: HadFailedOver }

  - name: web answers wrongly, and shop did so until it had moved
    interval: 15s
    input_series:
      - { series: 'had_group_unwell{cluster="idm", group="web"}', values: "1x20" }
      - { series: 'had_group_unwell{cluster="idm", group="shop"}', values: "0x6 1 1 0x12" }
    alert_rule_test:
      - eval_time: 2m
        alertname: HadGroupUnwell
        exp_alerts:
          - exp_labels: { cluster: idm, group: web, severity: critical }
            exp_annotations:
              summary: "Group web gives wrong answers."
              action: "Run `hactl why web` on any node, and look at what all nodes need."

  - name: nobody serves a group, and the leader changes meanwhile
    interval: 15s
    input_series:
      - series: 'had_group_down{cluster="idm", instance="10.0.0.11:7402", job="had", group="web"}'
        values: "1 1 1 _x20"
      - series: 'had_group_down{cluster="idm", instance="10.0.0.12:7402", job="had", group="web"}'
        values: "_ _ 1x20"
    alert_rule_test:
      - eval_time: 1m
        alertname: HadGroupDown
        exp_alerts:
          - exp_labels: { cluster: idm, group: web, severity: critical }
            exp_annotations:
              summary: "Nobody serves group web."
              action: "Run `hactl why web` on any node: it says what failed, and what to do."

  - name: nobody leads
    interval: 15s
    input_series:
      - { series: 'up{cluster="idm", instance="10.0.0.11:7402", job="had"}', values: "1x20" }
      - { series: 'up{cluster="idm", instance="10.0.0.12:7402", job="had"}', values: "0x20" }
      - { series: 'had_raft_leader{cluster="idm", instance="10.0.0.11:7402", job="had"}', values: "0x20" }
    alert_rule_test:
      - eval_time: 2m
        alertname: HadNoLeader
        exp_alerts:
          - exp_labels: { cluster: idm, severity: critical }
            exp_annotations:
              summary: "No majority of cluster idm is up: no floating address answers."
              action: "Start the nodes that are down; `hactl status` on one that runs names them."

  - name: all nodes are off
    interval: 15s
    input_series:
      - { series: 'up{cluster="idm", instance="10.0.0.11:7402", job="had"}', values: "0x20" }
      - { series: 'up{cluster="idm", instance="10.0.0.12:7402", job="had"}', values: "0x20" }
    alert_rule_test:
      - eval_time: 2m
        alertname: HadNoLeader
        exp_alerts:
          - exp_labels: { cluster: idm, severity: critical }
            exp_annotations:
              summary: "No majority of cluster idm is up: no floating address answers."
              action: "Start the nodes that are down; `hactl status` on one that runs names them."

  - name: an exclusive service runs on a standby
    interval: 15s
    input_series:
      - { series: 'had_group_blocked{cluster="idm", instance="10.0.0.12:7402", job="had", group="web"}', values: "1x20" }
    alert_rule_test:
      - eval_time: 2m
        alertname: HadGroupBlocked
        exp_alerts:
          - exp_labels: { cluster: idm, group: web, severity: critical }
            exp_annotations:
              summary: "A service of group web runs where it should be stopped, possibly on two nodes."
              action: "Run `hactl status` to find the node, and stop the process there."

  - name: two nodes serve one group
    interval: 15s
    input_series:
      - series: 'had_group_serving{cluster="idm", instance="10.0.0.11:7402", job="had", group="web"}'
        values: "1x20"
      - series: 'had_group_serving{cluster="idm", instance="10.0.0.12:7402", job="had", group="web"}'
        values: "1x20"
    alert_rule_test:
      - eval_time: 2m
        alertname: HadTwoOwners
        exp_alerts:
          - exp_labels: { cluster: idm, group: web, severity: critical }
            exp_annotations:
              summary: "Two nodes serve group web: the cluster is in two parts."
              action: "Run `systemctl disable --now had` on the nodes that `hactl cluster force-quorum` left behind."

  - name: an agent does not answer
    interval: 15s
    input_series:
      - { series: 'up{cluster="idm", instance="10.0.0.11:7402", job="had"}', values: "1x20" }
      - { series: 'up{cluster="idm", instance="10.0.0.12:7402", job="had"}', values: "0x20" }
    alert_rule_test:
      - eval_time: 3m
        alertname: HadAgentDown
        exp_alerts:
          - exp_labels: { cluster: idm, instance: 10.0.0.12:7402, job: had, severity: warning }
            exp_annotations:
              summary: "The agent at 10.0.0.12:7402 does not answer."
              action: "Look whether the machine is on, then at `systemctl status had` there."

  - name: an agent hangs
    interval: 15s
    input_series:
      - { series: 'had_live{cluster="idm", instance="10.0.0.12:7402", job="had"}', values: "0x20" }
    alert_rule_test:
      - eval_time: 2m
        alertname: HadAgentStuck
        exp_alerts:
          - exp_labels: { cluster: idm, instance: 10.0.0.12:7402, job: had, severity: warning }
            exp_annotations:
              summary: "The agent at 10.0.0.12:7402 makes no progress."
              action: "Run `journalctl -u had` there, then `systemctl restart had`; services go on running."

  - name: the standby is gone
    interval: 15s
    input_series:
      - series: 'had_group_ready_standbys{cluster="idm", instance="10.0.0.11:7402", job="had", group="web"}'
        values: "0x40"
    alert_rule_test:
      - eval_time: 6m
        alertname: HadNoStandby
        exp_alerts:
          - exp_labels: { cluster: idm, group: web, severity: warning }
            exp_annotations:
              summary: "No other node can take group web."
              action: "Run `hactl group show web`: it says for each node why not."

  - name: httpd is gone
    interval: 15s
    input_series:
      - { series: 'had_balancer_down{cluster="idm", instance="10.0.0.11:7402", job="had"}', values: "1x20" }
    alert_rule_test:
      - eval_time: 2m
        alertname: HadBalancerDown
        exp_alerts:
          - exp_labels: { cluster: idm, severity: critical }
            exp_annotations:
              summary: "No httpd in front of cluster idm serves."
              action: "Run `hactl balancer status`; start httpd, or look at its log and its way to the Tomcats."

  - name: a voter is gone
    interval: 15s
    input_series:
      - { series: 'had_raft_voters_spare{cluster="idm", instance="10.0.0.11:7402", job="had"}', values: "0x40" }
    alert_rule_test:
      - eval_time: 6m
        alertname: HadNoVoterToSpare
        exp_alerts:
          - exp_labels: { cluster: idm, severity: warning }
            exp_annotations:
              summary: "One more lost node stops cluster idm."
              action: "Run `hactl status`: it names the node that is missing. Two nodes need a witness."

  - name: there are warnings
    interval: 15s
    input_series:
      - { series: 'had_warnings{cluster="idm", instance="10.0.0.11:7402", job="had"}', values: "2x100" }
    alert_rule_test:
      - eval_time: 20m
        alertname: HadWarnings
        exp_alerts:
          - exp_labels: { cluster: idm, severity: warning }
            exp_annotations:
              summary: "Cluster idm has 2 warnings."
              action: "Run `hactl status`: each warning says what to do."

  - name: a maintenance was forgotten
    interval: 15s
    input_series:
      - series: 'had_node_maintenance{cluster="idm", instance="10.0.0.11:7402", job="had", node="tomcat2"}'
        values: "1x6000"
      - { series: 'had_resource_maintenance{cluster="idm", group="web", resource="tomcat"}', values: "1x6000" }
    alert_rule_test:
      - eval_time: 25h
        alertname: HadMaintenanceForgotten
        exp_alerts:
          - exp_labels: { cluster: idm, node: tomcat2, severity: warning }
            exp_annotations:
              summary: "tomcat2 has been under maintenance for a day: nothing fails over there."
              action: "End it with `hactl maintenance off`, if nobody works on it."
          - exp_labels: { cluster: idm, group: web, severity: warning }
            exp_annotations:
              summary: "web has been under maintenance for a day: nothing fails over there."
              action: "End it with `hactl maintenance off`, if nobody works on it."

  - name: a group failed over
    interval: 15s
    input_series:
      - series: >-
          had_group_owner_changes_total{cluster="idm", instance="10.0.0.11:7402", job="had", group="web",
          planned="false"}
        values: "0x4 1x40"
    alert_rule_test:
      - eval_time: 3m
        alertname: HadFailedOver
        exp_alerts:
          - exp_labels: { cluster: idm, group: web, severity: info }
            exp_annotations:
              summary: "Group web failed over."
              action: "Run `hactl why web`, and repair what failed."

  - name: a group that is offline or under maintenance is no fault
    interval: 15s
    input_series:
      - { series: 'had_group_down{cluster="idm", group="web"}', values: "1x40" }
      - { series: 'had_group_maintenance{cluster="idm", group="web"}', values: "1x40" }
      - { series: 'had_group_ready_standbys{cluster="idm", group="mail"}', values: "0x40" }
      - { series: 'had_group_state{cluster="idm", group="mail", state="offline"}', values: "1x40" }
    alert_rule_test:
      - { eval_time: 8m, alertname: HadGroupDown }
      - { eval_time: 8m, alertname: HadNoStandby }

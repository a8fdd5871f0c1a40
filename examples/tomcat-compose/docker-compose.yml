# Copy this file to /etc/idm/ on each member.
# Do not run "docker-compose up" or "docker-compose down": the cluster starts and stops the containers.
# To upgrade, change the image on the standby, and run "hactl switchover --wait" and then "hactl sync /etc/idm".
services:
  tomcat:
    image: registry.example.org/idm:1.0
    cgroup_parent: idm.slice # Every service needs this line. Do not add "restart:".
    network_mode: host
    stop_grace_period: 30s

#cloud-config
# Forms a cluster of tomcat1, tomcat2 and witness. Give this file to all three machines, each with its own host name.
# Replace SETUP_TOKEN, PACKAGE_URL and the addresses.

write_files:
  - path: /root/had-setup/token
    permissions: "0600"
    # From: hactl token prepare --member tomcat1 --member tomcat2 --witness witness
    # On the witness, use the token for the witnesses.
    content: SETUP_TOKEN

  - path: /root/had-setup/cluster.toml
    permissions: "0600"
    content: |
      name = "idm"

      [[group]]
      name = "idm"
      standby = "hot"
      [[group.resource]]
      name = "tomcat"
      type = "tomcat"
      unit = "tomcat10.service"
      run_on = "every-node"
      probe = [{ type = "http", url = "http://127.0.0.1:8080/" }]
      [[group.resource]]
      name = "vip"
      type = "address"
      address = "10.0.0.5/24"

  - path: /root/had-setup/run
    permissions: "0700"
    content: |
      #!/bin/sh
      set -eu
      cd /root/had-setup
      first_node=tomcat1
      first_address=10.0.0.11

      curl --fail --silent --show-error --retry 5 --output had.deb PACKAGE_URL
      dpkg --install had.deb

      # Install Tomcat and your application on the members here, unless the machine image contains them.

      if [ "$(hostname --short)" = "$first_node" ]; then
        hactl init --cluster idm --address "$first_address" --token-file token --timeout 30m
        hactl config apply cluster.toml --wait --timeout 5m
      else
        hactl join "$first_address" --token-file token --timeout 30m
      fi

runcmd:
  - /root/had-setup/run

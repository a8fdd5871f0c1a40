# The packages for Linux, made by scripts/package from the files that it has put together.
name: had
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: admin
priority: optional
maintainer: had <root@localhost>
description: |
  failover cluster for a floating IP and the service behind it
  had keeps a service reachable under one address when a machine, a process or
  a cable fails. Two or more machines can own the address and run the service, a
  third one votes. No fencing hardware is needed.
license: Apache-2.0
recommends:
  - nftables
suggests:
  - fence-agents
contents:
  - { src: had, dst: /usr/bin/had, file_info: { mode: 0755 } }
  - { src: hactl, dst: /usr/bin/hactl, file_info: { mode: 0755 } }
  - { src: units, dst: /usr/lib/systemd/system, type: tree }
  - { src: sysusers.conf, dst: /usr/lib/sysusers.d/had.conf }
  - { src: man, dst: /usr/share/man/man8, type: tree }
  - { src: hactl.bash, dst: /usr/share/bash-completion/completions/hactl }
  - { src: hactl.fish, dst: /usr/share/fish/vendor_completions.d/hactl.fish }
  - { src: hactl.zsh, dst: /usr/share/zsh/vendor-completions/_hactl, packager: deb }
  - { src: hactl.zsh, dst: /usr/share/zsh/site-functions/_hactl, packager: rpm }
  - { src: doc, dst: /usr/share/doc/had, type: tree }
scripts:
  preinstall: preinstall
  postinstall: postinstall
  preremove: preremove
  postremove: postremove
rpm:
  summary: failover cluster for a floating IP and the service behind it
  buildhost: localhost

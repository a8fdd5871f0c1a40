# Describes the deb and rpm packages. scripts/package collects the files and runs nfpm.
name: had
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: admin
priority: optional
maintainer: had <root@localhost>
description: |
  high-availability cluster manager for Tomcat and Apache
  had is an active-passive failover cluster manager. When a server or service
  fails, it moves the virtual IP address and the service to a standby node. A
  typical cluster has two servers and a witness, and needs no fencing hardware.
license: Apache-2.0
depends:
  - systemd
recommends:
  - nftables
suggests:
  - fence-agents
scripts:
  preinstall: preinstall
  postinstall: postinstall
  preremove: preremove
  postremove: postremove
rpm:
  summary: high-availability cluster manager for Tomcat and Apache
  buildhost: localhost
  signature:
    key_file: ${PGP_KEY}
deb:
  signature:
    key_file: ${PGP_KEY}
# This list must come last, because scripts/package appends the documentation of the rpm.
contents:
  - { src: had, dst: /usr/bin/had, file_info: { mode: 0755 } }
  - { src: hactl, dst: /usr/bin/hactl, file_info: { mode: 0755 } }
  - { src: units, dst: /usr/lib/systemd/system, type: tree }
  - { src: sysusers.conf, dst: /usr/lib/sysusers.d/had.conf }
  - { src: firewalld.xml, dst: /usr/lib/firewalld/services/had.xml }
  - { src: man, dst: /usr/share/man/man8, type: tree, packager: deb }
  - { src: man/had.8.gz, dst: /usr/share/man/man8/had.8.gz, type: doc, packager: rpm }
  - { src: man/hactl.8.gz, dst: /usr/share/man/man8/hactl.8.gz, type: doc, packager: rpm }
  - { src: hactl.bash, dst: /usr/share/bash-completion/completions/hactl }
  - { src: hactl.fish, dst: /usr/share/fish/vendor_completions.d/hactl.fish }
  - { src: hactl.zsh, dst: /usr/share/zsh/vendor-completions/_hactl, packager: deb }
  - { src: hactl.zsh, dst: /usr/share/zsh/site-functions/_hactl, packager: rpm }
  - { src: doc, dst: /usr/share/doc/had, type: tree, packager: deb }
  - { dst: /usr/share/licenses/had, type: dir, packager: rpm }
  - { src: doc/LICENSE, dst: /usr/share/licenses/had/LICENSE, type: license, packager: rpm }
  - { src: doc/copyright, dst: /usr/share/licenses/had/copyright, type: license, packager: rpm }

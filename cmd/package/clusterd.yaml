# The package clusterd in nfpm's words. make package fills in what begins with a dollar sign.
name: clusterd
arch: ${ARCH}
version: ${PACKAGE_VERSION}
section: admin
maintainer: The clusterd contributors
homepage: https://github.com/clusterd/clusterd
license: Apache-2.0
description: |
  systemd for a cluster
  Hand in an ordinary systemd unit, and a machine of the cluster runs it: by its
  own systemd, with files, secrets and data, and again elsewhere if the machine
  dies. Units may run containers, without a daemon: nsrun starts them.
depends: [systemd]
recommends: [ca-certificates, btrfs-progs, restic]
suggests: [bash-completion]
umask: 0o022
rpm:
  buildhost: localhost # the same in every build
contents:
  # rpm removes only the directories that a package names.
  - {dst: /usr/lib/clusterd, type: dir, packager: rpm}
  - {dst: /usr/share/doc/clusterd, type: dir, packager: rpm}
  - src: ${STAGE}
    dst: /
    type: tree
    expand: true
  - src: ${EXAMPLE}
    dst: /etc/clusterd/clusterd.conf
    type: config|noreplace
    expand: true
    file_info: {mode: 0644}
  - src: cmd/package/needrestart/clusterd.conf
    dst: /etc/needrestart/conf.d/clusterd.conf
    type: config|noreplace # it outlasts a removal by dpkg, as the units do
    file_info: {mode: 0644}
  - src: cmd/package/cleanup.sh
    dst: /usr/lib/clusterd/cleanup
    file_info: {mode: 0755}
  - src: cmd/package/floor.sh
    dst: /usr/lib/clusterd/floor
    file_info: {mode: 0755}
  - src: LICENSE
    dst: /usr/share/doc/clusterd/copyright
    file_info: {mode: 0644}
scripts:
  preinstall: cmd/package/floor.sh
  postinstall: cmd/package/installed.sh
  preremove: cmd/package/remove.sh
  postremove: cmd/package/reload.sh
deb:
  scripts:
    templates: cmd/package/purge.templates
overrides:
  deb:
    scripts:
      preinstall: cmd/package/floor.sh
      postinstall: cmd/package/installed.sh
      preremove: cmd/package/remove.sh
      postremove: cmd/package/purge.sh

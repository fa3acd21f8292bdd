# The package nsrun-docker: docker's and podman's names lead to nsrun.
name: nsrun-docker
arch: all
version: ${PACKAGE_VERSION}
section: admin
maintainer: The clusterd contributors
homepage: https://github.com/clusterd/clusterd
license: Apache-2.0
description: |
  nsrun in docker's place
  /usr/bin/docker is nsrun, and units that require docker.service or
  podman.service find one that does nothing. No daemon runs.
depends: [clusterd]
conflicts: [docker.io, docker-cli, docker-ce, docker-ce-cli, docker-engine, moby-engine, moby-cli, podman-docker]
umask: 0o022
rpm:
  buildhost: localhost # the same in every build
contents:
  # rpm removes only the directories that a package names.
  - {dst: /usr/lib/nsrun, type: dir, packager: rpm}
  - {dst: /usr/share/doc/nsrun-docker, type: dir, packager: rpm}
  - src: ${STAGE}/usr/lib/systemd/system/docker.*
    dst: /usr/lib/systemd/system/
    expand: true
  - src: ${STAGE}/usr/lib/systemd/system/podman.*
    dst: /usr/lib/nsrun/
    expand: true
  - src: cmd/package/podman-generator.sh
    dst: /usr/lib/systemd/system-generators/nsrun-podman
    file_info: {mode: 0755}
  - src: nsrun
    dst: /usr/bin/docker
    type: symlink
    file_info: {mode: 0777}
  - src: LICENSE
    dst: /usr/share/doc/nsrun-docker/copyright
    file_info: {mode: 0644}
scripts:
  postinstall: cmd/package/reload.sh
  postremove: cmd/package/reload.sh

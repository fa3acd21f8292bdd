# The package nsrun-docker: docker's and podman's names lead to nsrun.
name: nsrun-docker
arch: all
version: ${PACKAGE_VERSION}
section: admin
maintainer: The people of clusterd <clusterd@users.noreply.github.com>
homepage: https://github.com/clusterd/clusterd
license: Apache-2.0
description: |
  nsrun in docker's place
  /usr/bin/docker is nsrun, and units that require docker.service or
  podman.service find one that does nothing. No daemon runs.
depends: [clusterd]
conflicts: [docker.io, docker-ce, docker-ce-cli, docker-engine, moby-engine, podman-docker]
contents:
  - src: ${STAGE}/usr/lib
    dst: /usr/lib
    type: tree
    expand: true
  # Not as part of the tree: nfpm gives a link in a tree the mode 0.
  - src: nsrun
    dst: /usr/bin/docker
    type: symlink
    file_info: {mode: 0777}

#!/usr/bin/env bash
# dist.sh makes what users install. The Makefile calls it, and sets the variables in capitals.
#
#   package DIR          replace DIR with the packages for $ARCHES
#   dist DIR             the same, with the client's archives and checksums
#   native-archive DIR   add packages and an archive of the programs in $BIN to DIR, for tests;
#                        this compiles nothing, and compresses as little as possible
#
# The result depends only on the source and on the versions of Go, nfpm, tar and gzip.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=$1 to=$2
umask 022
export LC_ALL=C TZ=UTC GOAMD64=v1 GOARM64=v8.0 GOWORK=off
unset TAR_OPTIONS GZIP
SOURCE_DATE_EPOCH=$(sh cmd/release/version.sh seconds) # for man pages, nfpm and tar
export SOURCE_DATE_EPOCH
clients=(clusterctl clusterctl-compose)
read -ra programs <<<"$BINARIES"

work=$(mktemp -d bin/new.XXXXXX)
trap 'rm -rf "$work"' EXIT
chmod g-s "$work" # all directories below would inherit it
mkdir "$work/packages" "$work/result"

# licenses OS ARCH FILE PROGRAM…
licenses() {
  local names=("${@:4}")
  mkdir -p "$(dirname "$3")"
  GOOS=$1 GOARCH=$2 cmd/package/licenses.sh "${names[@]/#/./cmd/}" >"$3"
}

# build OS ARCH PROGRAM… compiles into $work/OS-ARCH.
build() { GOOS=$1 GOARCH=$2 make -s build BIN="$work/$1-$2" BINARIES="${*:3}" VERSION="$VERSION"; }

# pack PACKAGE ARCH packs what is below $work/ARCH.
pack() {
  make -s pack PACKAGE="$1" ARCH="$2" STAGE="$work/$2" TO="$work/packages" NATIVE="$NATIVE" \
    PACKAGE_VERSION="$PACKAGE_VERSION" FORMATS="$FORMATS" COMPRESSION="$COMPRESSION"
}

# pack_clusterd ARCH PROGRAMS
pack_clusterd() {
  licenses linux "$1" "$work/$1/usr/share/doc/clusterd/THIRD-PARTY-LICENSES" "${programs[@]}"
  make -s install-clusterd BIN="$2" NATIVE="$NATIVE" DESTDIR="$work/$1"
  pack clusterd "$1"
}

# archive OS ARCH PROGRAMS writes a tar file. It has all packages, since a client's machines may
# have any architecture: clusterctl machine add looks for them beside its own program.
archive() {
  local name=clusterctl_${PACKAGE_VERSION}_$1_$2
  local top=$work/$name client
  licenses "$1" "$2" "$top/THIRD-PARTY-LICENSES" "${clients[@]}"
  for client in "${clients[@]}"; do install "$3/$client" "$top"; done
  install -m 644 LICENSE "$top"
  "$NATIVE/clusterctl" pages "$top/share"
  install -D -m 644 -t "$top/share/clusterd" cmd/clusterctl-compose/x-cluster.schema.json
  cp -rl "$work/packages" "$top"
  tar -c -f "$work/result/$name.tar" -C "$work" --format=gnu --sort=name --mtime="@$SOURCE_DATE_EPOCH" \
    --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX "$name"
  rm -r "$top"
}

make -s install-docker DESTDIR="$work/all"
pack nsrun-docker all

if [ "$target" = native-archive ]; then
  arch=$($GO env GOHOSTARCH)
  pack_clusterd "$arch" "$BIN"
  archive linux "$arch" "$BIN"
  mkdir -p "$to"
  mv "$work"/{packages,result}/* "$to"
  exit
fi

for arch in $ARCHES; do
  build linux "$arch" "${programs[@]}"
  pack_clusterd "$arch" "$work/linux-$arch"
done
ln "$work"/packages/* "$work/result"

if [ "$target" = dist ]; then
  for arch in $ARCHES; do
    archive linux "$arch" "$work/linux-$arch"
    build darwin "$arch" "${clients[@]}"
    archive darwin "$arch" "$work/darwin-$arch"
    gzip --no-name "$work"/result/*.tar
  done
  (cd "$work/result" && sha256sum -- *) >"$work/SHA256SUMS"
  mv "$work/SHA256SUMS" "$work/result"
fi

rm -rf "$to"
mv "$work/result" "$to"
ls "$to"/*

#!/bin/bash
# conda.sh LAYER PACKAGE PROGRAM…: writes a layer with programs of a package from conda-forge, and
# with the libraries that they load. Programs find those relative to themselves.
set -eu -o pipefail
layer=$(realpath -m "$1")
package=$2
shift 2
command -v micromamba >/dev/null || { echo "$package is installed by micromamba; install that first" >&2; exit 1; }
mkdir -p "${layer%/*}"
new=$(mktemp -d "$layer.XXXXXX")
trap 'rm -rf "$new"' EXIT
micromamba create -q -y -p "$new/env" -c conda-forge "$package"
cd "$new"
mkdir -p opt/conda/{bin,lib} usr/local/bin
for program; do
	cp "env/bin/$program" opt/conda/bin
	ln -s "/opt/conda/bin/$program" usr/local/bin
	ldd "env/bin/$program" | awk '$3 ~ "/env/" { print $3 }' | xargs -r cp -t opt/conda/lib
done
tar --owner=0 --group=0 -cf layer.tar opt usr
mv layer.tar "$layer"

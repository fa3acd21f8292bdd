#!/bin/bash
# fetch-docker.sh DIR unpacks Debian's docker into DIR, without installing it: it runs only in
# lab machines. It comes from unstable, since Debian 12 has only 20.10. runc comes from this
# system, since unstable's needs a newer C library.
set -e -o pipefail
to=$(realpath -m "$1")
mkdir -p "${to%/*}"
new=$(mktemp -d "${to%/*}/new.XXXXXX")
trap 'rm -rf "$new"' EXIT
cd "$new"
mkdir partial docker

apt-cache show runc >/dev/null 2>&1 || apt-get update -qq
mirror=${MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)}
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror sid main" >sid.list
cat >conf <<END
#clear APT::Update;
APT::Get::List-Cleanup "false"; APT::Sandbox::User "root";
Dir::Cache "$new"; Dir::State::Lists "$new";
Dir::Etc::SourceList "$new/sid.list"; Dir::Etc::SourceParts "-";
END
apt-get -qq -c conf update
apt-get -qq -c conf download docker.io docker-cli containerd tini-static
apt-get -qq -o APT::Sandbox::User=root download runc
for deb in *.deb; do dpkg-deb -x "$deb" root; done
cp -L root/usr/bin/{containerd,containerd-shim-runc-v2,docker,docker-init} root/usr/sbin/{runc,dockerd,docker-proxy} docker
mv docker "$to"

package images

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

const pulledFiles = `
-- compose.yaml --
name: news
x-base: &base {network_mode: none, userns_mode: auto, stop_signal: SIGKILL, x-cluster: {UpdateSettle: 1s}}
services:
  migrate: {<<: *base, image: "news:1", command: "echo ${STEP:-1}"}
  big: {<<: *base, image: "news:1", profiles: [big], mem_reservation: 9000g}
  web:
    <<: *base
    image: ${IMAGE:-news:1}
    pull_policy: ${POLICY:-missing}
    command: sleep ${SLEEP:-1000}
    depends_on: {migrate: {condition: service_completed_successfully}}
-- many/many@.container --
[Container]
Image=news:1
Exec=sh -c "! env | grep WHICH=three && exec sleep infinity"
StopSignal=KILL
[X-Cluster]
Instances=1
UpdateSettle=1s
-- own/compose.yaml --
services:
  app:
    build: {context: ., network: host, secrets: [token], ssh: [git=../key]}
    command: /busybox sleep infinity
    network_mode: none
    stop_signal: SIGKILL
secrets: {token: {environment: TOKEN}}
-- own/.env --
TOKEN=hunter2
-- own/Dockerfile --
FROM scratch
COPY busybox /
RUN --mount=type=secret,id=token --mount=type=ssh,id=git ["/busybox", "sh", "-c", "test -S \"$SSH_AUTH_SOCK\" && /busybox wc -c /run/secrets/token >/seen"]
-- tools/buildah --
#!/bin/sh
PATH=/usr/sbin:/usr/bin BUILDAH_ISOLATION=chroot exec buildah --root "${0%/*}/store" --runroot "${0%/*}/run" --storage-driver vfs "$@"
-- functions --
runs() { echo runs $(for unit in ${@:-news-web}; do clusterctl exec $unit sh -c 'echo $WHICH'; done); }
builds() { env PATH="$PWD/tools" "$(which clusterctl)" "$@"; }
deployer() { clusterctl lab shell m1 -- sh -c "cd /root && clusterctl --endpoint https://10.77.0.11:7421 --cert ci.crt --key ci.key --ca ci-ca.crt $*"; }
`

// TestPullAndBuild moves a tag twice. The machine's own copy of the tag stays at the first image.
func TestPullAndBuild(t *testing.T) {
	cluster.TakeTurn(t)
	needs.Program(t, "buildah", "buildah")
	needs.Program(t, "ssh-keygen", "openssh-client")
	c := cluster.Boot(t, lab.Options{Name: "pulled", Machines: 1})
	testimages.PushWhich(c, "library/news:1", "one")
	dir := console.Unpack(c, pulledFiles)
	console.RunIn(c, dir, []console.Step{
		{"", "clusterctl apply -y many && clusterctl apply -y compose.yaml && runs", console.AtOnce, 0, "runs one"},
		{"a tag that has not moved changes nothing", "clusterctl apply --dry-run --pull compose.yaml", cluster.Soon, 0, "pull +news:1"},
		{"no migration runs without the image", "STEP=2 IMAGE=news:typo clusterctl apply -y compose.yaml", console.AtOnce, 1, "services.web.*news:typo is not available"},
		{"or without room", "STEP=2 clusterctl apply -y --profile big compose.yaml", console.AtOnce, 6, "would fit on no machine.*nothing was changed"},
		{"unless that is asked for", "STEP=2 IMAGE=news:typo clusterctl compose up --dry-run --no-precheck", console.AtOnce, 8, ""},
		{"a failed pull is an error", "IMAGE=news:typo clusterctl compose pull web", console.AtOnce, 1, "no such image"},
		{"a build gets its secret and its key", "cp /bin/busybox own; chmod +x tools/*; ssh-keygen -qN '' -t ed25519 -f key && builds compose -f own/compose.yaml build", console.AtOnce, 0, "own-app.* pushed"},
		{"and up takes the result", "rm key; builds compose -f own/compose.yaml up -d && clusterctl exec own-app /busybox cat /seen", console.AtOnce, 0, "7 /run/secrets/token"},
		{"a directory hides no image", "mkdir own-app && builds image push own-app", console.AtOnce, 0, "taking own-app from buildah"},
	})
	testimages.PushWhich(c, "library/news:1", "two")
	console.RunIn(c, dir, []console.Step{
		{"a dry run", "clusterctl apply --dry-run --pull compose.yaml", console.AtOnce, 8, "2 changed"},
		{"records nothing", "clusterctl apply --dry-run compose.yaml", console.AtOnce, 0, ""},
		{"--pull makes a release", "clusterctl apply -y --pull many && runs many@1 news-web", console.AtOnce, 0, "runs two one"},
		{"its rollback lasts, also for a further instance", "clusterctl rollback --set many && sed -i s/Instances=1/Instances=2/ many/* && clusterctl apply -y many && runs many@1 many@2", console.AtOnce, 0, "runs one one"},
		{"a deployer pulls", "tar -c compose.yaml | clusterctl lab shell m1 -- sh -c 'cd /root && tar -x && clusterd operator ci --role deployer --set news'", console.AtOnce, 0, ""},
		{"", "deployer compose pull && runs && deployer compose up -d && runs", console.AtOnce, 0, "runs one.*runs two"},
		{"a changed service keeps the image", "SLEEP=2000 clusterctl apply -y compose.yaml && runs", console.AtOnce, 0, "1 changed.*runs two"},
		{"so does a project that was down", "clusterctl destroy -y --set news && clusterctl apply -y compose.yaml && runs", console.AtOnce, 0, "runs two"},
		{"", "POLICY=always clusterctl apply -y compose.yaml", console.AtOnce, 0, ""},
	})
	testimages.PushWhich(c, "library/news:1", "three")
	console.RunIn(c, dir, []console.Step{
		{"pull_policy: always pulls at apply, and not at a restart", "clusterctl restart news-web && runs && POLICY=always clusterctl apply -y compose.yaml && runs", console.AtOnce, 0, "runs two.*runs three"},
		{"a pulled image that has failed", "clusterctl apply -y --pull many", console.AtOnce, 9, "leave out the pulled image"},
		{"is not tried again", "clusterctl apply -y many && runs many@1", console.AtOnce, 0, "runs one"},
		{"until the next pull", "clusterctl apply -y --pull many", console.AtOnce, 9, ""},
	})
}

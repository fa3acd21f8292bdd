package releases

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const contractFiles = `
-- shop/web.service --
[Service]
ExecStart=/bin/sleep infinity
[X-Cluster]
UpdateSettle=3s
-- app/compose.yaml --
services:
  api: {image: busybox, command: sleep infinity, stop_signal: SIGKILL}
-- pool/worker@.service --
[Service]
ExecStart=/bin/sleep infinity
[X-Cluster]
Instances=2
UpdateSettle=1s
-- functions --
# facts prints the JSON of a command in one line, and keeps its messages in a file.
facts() { clusterctl "$@" -o json 2>messages | tr -d ' \n'; return ${PIPESTATUS[0]}; }
runs() { clusterctl cat $1 | grep -q sleep && clusterctl is-active $1; }
`

// TestNoUpdateSucceedsAfterRollback gives one bad version to each command that can update a unit.
func TestNoUpdateSucceedsAfterRollback(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "contract", Machines: 1}))
	const failure = `"failure":{"unit":"web.service","machine":"m1","reason":".+"}`
	const rolledBack = `"outcome":{"state":"rolledback",` + failure
	console.Run(c, contractFiles, []console.Step{
		{"a good release", "facts apply --yes shop", console.AtOnce, 0, `"outcome":{"state":"good","release":1}`},
		{"edit", "EDITOR='sed -i s/sleep/false/' facts edit web", console.AtOnce, 9, rolledBack},
		{"apply", "sed -i s/sleep/false/ shop/*; facts apply --yes shop", console.AtOnce, 9, `"rolledback","release":2,` + failure},
		{"", "! grep '^all units' messages && runs web", console.AtOnce, 0, ""},
		{"apply of one file", "facts apply --yes shop/web.service", console.AtOnce, 9, rolledBack},
		{"start", "facts start --replace shop/web.service", console.AtOnce, 9, rolledBack},
		{"load", "facts load --replace shop/web.service", console.AtOnce, 9, rolledBack},
		{"submit", "facts submit --replace shop/web.service", console.AtOnce, 0, `"state":"inprogress".*hasnotwaited`},
		{"", "runs web", cluster.Soon, 0, ""},

		{"compose up", "cd app; facts compose up -d", console.AtOnce, 0, `"outcome":{"state":"good","release":1}`},
		{"", "cd app; sed -i s/sleep/missing/ *.yaml; facts compose up -d", console.AtOnce, 9, `"rolledback","release":2,.*app-api`},

		{"instances of a directory", "clusterctl start ./pool && runs worker@1 && runs worker@2", console.AtOnce, 0, ""},
		{"", "sed -i s/sleep/false/ pool/*; facts start --replace ./pool", console.AtOnce, 9, `"rolledback".*"unit":"worker@`},
	})
}

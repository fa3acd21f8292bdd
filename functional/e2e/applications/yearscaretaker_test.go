package applications

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/apps"
	"github.com/clusterd/clusterd/functional/harness/workloads"
)

// takeCare does what status asks for, until it has no problem but those that the test is causing.
// Any other problem must end by itself.
func (y *years) takeCare() {
	y.Helper()
	y.Eventually("on "+y.today()+", status needs nobody", 3*time.Minute, func() (string, bool) {
		status, err := workloads.ReadStatus(y.Cluster)
		if err != nil {
			return err.Error(), false
		}
		for _, p := range status.Problems {
			if y.follow(p) {
				return fmt.Sprintf("%+v", p), false
			}
		}
		open := slices.DeleteFunc(status.Problems, y.isExpected)
		return fmt.Sprintf("%+v", open), len(open) == 0
	})
}

// isExpected includes the previews that have their data on the machine that is off, and their purges.
func (y *years) isExpected(p apps.Problem) bool {
	waitsForMachine := y.expected[ordinaryMachine] && strings.Contains(p.What, ordinaryMachine)
	return y.expected[p.About] || waitsForMachine && strings.Contains(p.About+p.What, "pr-")
}

// follow knows the chores that only a person can do, by the commands that status names.
func (y *years) follow(p apps.Problem) (hasActed bool) {
	advice := p.What + " " + p.Next
	var chore string
	switch {
	case strings.Contains(advice, "clusterd operator ci"):
		chore = "renew ci"
		y.renewDeployer()
	case strings.Contains(advice, "token create") && slices.Contains(y.Running(), p.About):
		chore = "rejoin " + p.About
		y.Must(p.About, "clusterd", "join", strings.TrimSpace(y.Ctl("token", "create")))
		y.AwaitState(p.About, "alive")
	case strings.Contains(advice, "ingress ca --replace"):
		chore = "replace the root"
		y.site.RootPEM = y.Ctl("ingress", "ca", "--replace")
		y.site.HasAllOrders()
	default:
		return false
	}
	y.Logf("%s: %s, because status says: %s: %s; %s", y.today(), chore, p.About, p.What, p.Next)
	y.chores[chore]++
	return true
}

// renewDeployer names no role, and must not get an admin for that.
func (y *years) renewDeployer() {
	y.Must("m1", "sh", "-c", "cd /var/tmp && rm ci.crt ci.key ci-ca.crt && clusterd operator ci")
	for flag, name := range map[string]string{"--cert": "ci.crt", "--key": "ci.key", "--ca": "ci-ca.crt"} {
		file := y.site.Deployer[slices.Index(y.site.Deployer, flag)+1]
		y.Check(os.WriteFile(file, []byte(y.Must("m1", "cat", "/var/tmp/"+name)+"\n"), 0o600))
	}
	y.Refused(5, []string{"deployer"}, y.site.AsDeployer("list-machines")...)
}

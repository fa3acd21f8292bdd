package containers

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// TestHealth: a unit starts once its container is healthy. When that breaks, the check
// has it killed, and systemd starts it again.
func TestHealth(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "health.service"
	c.SetSecret("health-path", "/tmp/well") // the check and the reload need a secret variable
	machine := onOneMachine(c, name, `[Container]
Image=busybox
Exec=sh -c "sleep 2; touch /tmp/well; exec sleep infinity"
Tmpfs=/tmp
Secret=health-path,type=env,target=WELL
HealthCmd=ls $${WELL:?}
ReloadCmd=sh -c 'ls "$$WELL"'
HealthInterval=1s
HealthRetries=2
HealthStartPeriod=30s
HealthOnFailure=kill
Notify=healthy
[Service]
Restart=on-failure
RestartSec=0
`)
	health := func() string {
		if u := c.Units(name); len(u) == 1 && len(u[0].States) == 1 {
			return u[0].States[0].Active + " " + u[0].States[0].Health
		}
		return "nowhere"
	}
	c.Eventually("it is healthy where the cluster looks", cluster.Soon, func() (string, bool) {
		seen := health()
		return seen, seen == "active healthy"
	})
	c.Says(machine, name, "Started "+name)
	status := c.Ctl("status", name)
	if !strings.Contains(status, `Status: "healthy"`) {
		t.Errorf("status doesn't say that it is healthy:\n%s", status)
	}

	c.Must(machine, "systemctl", "reload", name)

	before := c.Show(machine, name, "MainPID")["MainPID"]
	c.Must(machine, "systemctl", "restart", "nsrun-health")
	c.Must(machine, "nsrun", "exec", "systemd-health", "rm", "/tmp/well")
	c.Eventually("it was killed, started again, and is healthy", cluster.Soon, func() (string, bool) {
		now := c.Show(machine, name, "MainPID", "ActiveState", "StatusText", "NRestarts")
		return strings.Join([]string{now["MainPID"], now["ActiveState"], now["StatusText"], now["NRestarts"]}, " "),
			now["MainPID"] != before && now["ActiveState"] == "active" && now["StatusText"] == "healthy" && now["NRestarts"] == "1"
	})
	c.Says(machine, name, "systemd-health is unhealthy, so it is killed: exit 1: ls: {{secret.WELL}}: No such file or directory")
	c.Eventually("the cluster sees it healthy again", cluster.Soon, func() (string, bool) {
		seen := health()
		return seen, seen == "active healthy"
	})
}

package diagnosis

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// ClosedPath is a finding that status is to show, and a word of its fix.
type ClosedPath struct{ Machine, What, FixHas string }

// FixesFromStatus waits until status shows the findings, and no other closed path.
func FixesFromStatus(c *cluster.Cluster, want ...ClosedPath) (fixes []string) {
	c.Helper()
	c.Eventually("status shows the closed paths", 3*cluster.Soon, func() (string, bool) {
		r := c.Try("status")
		fixes = nil
		for _, p := range want {
			m := regexp.MustCompile(regexp.QuoteMeta(p.What) + `\s[^\n]*?on ` + p.Machine +
				`: (.*)`).FindStringSubmatch(r.Stdout)
			if m != nil && strings.Contains(m[1], p.FixHas) {
				fixes = append(fixes, m[1])
			}
		}
		return r.String(), len(fixes) == len(want) && strings.Count(r.Stdout, "can't reach") == len(want)
	})
	return fixes
}

// FollowsStatus runs the fixes that status prints, and sees the findings go.
func FollowsStatus(c *cluster.Cluster, want ...ClosedPath) {
	c.Helper()
	for i, fix := range FixesFromStatus(c, want...) {
		c.Logf("%s: %s", want[i].Machine, fix)
		c.Must(want[i].Machine, "sh", "-c", fix)
	}
	c.Eventually("all is well after the fixes", 3*cluster.Soon, func() (string, bool) {
		r := c.Try("status")
		return r.String(), strings.Contains(strings.ToLower(r.Stdout), "all is well")
	})
}

// DoctorFinds waits until doctor has each text for all machines, and has measured all and found nothing bad.
func DoctorFinds(c *cluster.Cluster, texts ...string) {
	c.Helper()
	c.Eventually("doctor has measured", 3*cluster.Soon, func() (string, bool) {
		r := c.Try("doctor", "--all")
		ok := r.Code == 0 && !strings.Contains(r.Stdout, "not measured")
		for _, text := range texts {
			ok = ok && strings.Count(r.Stdout, text) == len(c.Running())
		}
		return r.String(), ok
	})
}

// AwaitCopy waits until another machine has a text in its copy of a part of m's journal.
func AwaitCopy(c *cluster.Cluster, m cluster.Machine, stream, text string) {
	c.Helper()
	c.Eventually(fmt.Sprintf("a copy of %s of %s has %q", stream, m.Hostname, text), 2*cluster.Failover, func() (seen string, ok bool) {
		for _, keeper := range c.Running() {
			kept, _ := os.ReadFile(filepath.Join(c.Lab.Dir(keeper), "lib/clusterd/journals", m.ID, stream)) // most have none
			seen = seen + string(kept[max(0, len(kept)-1000):])
			ok = ok || strings.Contains(string(kept), text)
		}
		return seen, ok
	})
}

// AwaitStatus waits until the cluster's status has a text, or no longer has it, and returns the status.
func AwaitStatus(c *cluster.Cluster, text string, isWanted bool) (status string) {
	c.Helper()
	c.Eventually(fmt.Sprintf("status has %q: %v", text, isWanted), 3*time.Minute, func() (string, bool) {
		status = c.Try("status").Stdout
		return status, strings.Contains(status, text) == isWanted && status != ""
	})
	return status
}

// ComesToHaveProblem looks at all problems. The screen of status has only the first few, and a host
// with little free disk space adds one for each machine.
func ComesToHaveProblem(c *cluster.Cluster, want string) {
	c.Helper()
	c.ComesToPrint(want, "status", "--output", "json")
}

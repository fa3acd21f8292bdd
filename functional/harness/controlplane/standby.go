package controlplane

import (
	"fmt"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// CopyDir is where a machine keeps its replica of the cluster store.
const CopyDir = "/var/lib/clusterd/etcd.copy"

// KeepsCopy waits until exactly these machines have a complete copy of the registry.
func KeepsCopy(c *cluster.Cluster, want string) {
	c.Helper()
	c.Eventually("the copy of the cluster store is on "+want, cluster.CopyFailover, func() (string, bool) {
		all := c.Machines()
		have := ""
		for _, m := range all {
			if m.RegistryCopy {
				have += m.Hostname
			}
		}
		return fmt.Sprintf("%+v", all), have == want
	})
}

// HasNoKeys waits until a machine has neither a replica of the cluster store nor the authorities' keys.
func HasNoKeys(c *cluster.Cluster, machine string) {
	c.Helper()
	c.Eventually(machine+" has neither a copy nor the keys", cluster.Soon, func() (string, bool) {
		out, _ := c.On(machine, "sh", "-c", "ls -d "+CopyDir+" "+PKIDir+"*ca.key 2>/dev/null")
		return out, out == ""
	})
}

package install

import (
	"regexp"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

// providerDrops7428 is a firewall that clusterctl can't open.
const providerDrops7428 = `nft add table inet provider
nft 'add chain inet provider input { type filter hook input priority -10; }'
nft add rule inet provider input tcp dport 7428 drop`

func TestMachineAddTriesTheEncryptedPath(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "add7428", Keep: *cluster.Keep, Machines: 2})
	f.Unpack(freshlab.NativeArchive(t, packaging.PresentVersion))
	f.Type(freshlab.MachineAdd + "root@m1")
	before := f.Must("m2", "sh", "-c", addedState)

	// No step would open a member's port, so the new machine is not touched.
	f.Must("m1", "sh", "-ec", providerDrops7428)
	f.IsRefused(freshlab.MachineAdd+"--dry-run root@m2", 1, "m2 gets no answer from", ":7428", "nothing is changed")
	f.IsRefused(freshlab.MachineAdd+"--worker root@m2", 1, "m2 gets no answer from", ":7428", "nothing is changed")
	f.Must("m1", "nft", "delete", "table", "inet", "provider")
	f.IsRefused(freshlab.MachineAdd+"--keep-firewall root@m2", 1, "on m2: ufw allow 7421/tcp", "nothing is changed")
	if f.Must("m2", "sh", "-c", addedState) != before {
		t.Error("a command that was refused has changed m2")
	}

	// Its own port is tried once ufw is open, and before it joins.
	f.Must("m2", "sh", "-ec", providerDrops7428)
	f.IsRefused(freshlab.MachineAdd+"--worker root@m2", 1, "open in ufw", "m1 gets no answer from", ":7428")
	f.Must("m2", "test", "!", "-e", "/var/lib/clusterd/identity.json")
	f.Must("m2", "nft", "delete", "table", "inet", "provider")
	f.Answers(freshlab.MachineAdd+"--worker root@m2", 0, "as a worker")
}

func TestMachineUpgradeTriesTheEncryptedPath(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.MadeByHand(t, "up7428", 2)
	f.Must("m2", "sh", "-ec", "ufw delete allow clusterd; ufw allow 7421:7427/tcp; ufw allow 7421:7427/udp")
	const upgrade = "clusterctl machine upgrade --yes "
	f.Answers(upgrade+"--all --dry-run", 0, "upgrade  m2") // without an ingress, nothing uses the port

	f.Type("clusterctl ingress enable --email ops@example.org " + f.ServeACME(freshlab.HelloAddress))
	f.IsRefused(upgrade+"--all --dry-run", 1, "nothing is changed", "m1 gets no answer from", ":7428")
	r := f.Tries(upgrade + "m1") // m2 is asked through the cluster
	command := regexp.MustCompile(`on m2: (.*)`).FindStringSubmatch(r.Stderr)
	if r.Code != 1 || command == nil {
		t.Fatalf("want a refusal with a command, got %v", r)
	}
	f.HavePackages(packaging.LastVersion, packaging.LastVersion)
	f.Type("test ! -e .local/state/clusterctl/backups")

	f.Must("m2", "sh", "-ec", command[1])
	f.Answers(upgrade+"--all", 0)
	f.HavePackages(packaging.PresentVersion, packaging.PresentVersion)
}

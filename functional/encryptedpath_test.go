package functional

import (
	"regexp"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// providerDrops7428 is a firewall that clusterctl can't open.
const providerDrops7428 = `nft add table inet provider
nft 'add chain inet provider input { type filter hook input priority -10; }'
nft add rule inet provider input tcp dport 7428 drop`

func TestMachineAddTriesTheEncryptedPath(t *testing.T) {
	takeTurn(t)
	f := freshServers(t, lab.Options{Name: "add7428", Keep: *keep, Machines: 2})
	f.unpack(nativeArchive(t, presentVersion))
	f.types(machineAdd + "root@m1")
	before := f.must("m2", "sh", "-c", addedState)

	// No step would open a member's port, so the new machine is not touched.
	f.must("m1", "sh", "-ec", providerDrops7428)
	f.isRefused(machineAdd+"--dry-run root@m2", 1, "m2 gets no answer from", ":7428", "nothing is changed")
	f.isRefused(machineAdd+"--worker root@m2", 1, "m2 gets no answer from", ":7428", "nothing is changed")
	f.must("m1", "nft", "delete", "table", "inet", "provider")
	f.isRefused(machineAdd+"--keep-firewall root@m2", 1, "on m2: ufw allow 7421/tcp", "nothing is changed")
	if f.must("m2", "sh", "-c", addedState) != before {
		t.Error("a command that was refused has changed m2")
	}

	// Its own port is tried once ufw is open, and before it joins.
	f.must("m2", "sh", "-ec", providerDrops7428)
	f.isRefused(machineAdd+"--worker root@m2", 1, "open in ufw", "m1 gets no answer from", ":7428")
	f.must("m2", "test", "!", "-e", "/var/lib/clusterd/identity.json")
	f.must("m2", "nft", "delete", "table", "inet", "provider")
	f.answers(machineAdd+"--worker root@m2", 0, "as a worker")
}

func TestMachineUpgradeTriesTheEncryptedPath(t *testing.T) {
	takeTurn(t)
	f := madeByHand(t, "up7428", 2)
	f.must("m2", "sh", "-ec", "ufw delete allow clusterd; ufw allow 7421:7427/tcp; ufw allow 7421:7427/udp")
	const upgrade = "clusterctl machine upgrade --yes "
	f.answers(upgrade+"--all --dry-run", 0, "upgrade  m2") // without an ingress, nothing uses the port

	f.types("clusterctl ingress enable --email ops@example.org " + f.serveACME(helloAddress))
	f.isRefused(upgrade+"--all --dry-run", 1, "nothing is changed", "m1 gets no answer from", ":7428")
	r := f.tries(upgrade + "m1") // m2 is asked through the cluster
	command := regexp.MustCompile(`on m2: (.*)`).FindStringSubmatch(r.stderr)
	if r.code != 1 || command == nil {
		t.Fatalf("want a refusal with a command, got %v", r)
	}
	f.havePackages(lastVersion, lastVersion)
	f.types("test ! -e .local/state/clusterctl/backups")

	f.must("m2", "sh", "-ec", command[1])
	f.answers(upgrade+"--all", 0)
	f.havePackages(presentVersion, presentVersion)
}

package functional

import (
	"strings"
	"testing"
	"time"
)

// TestAdviceForAnUncheckedAddress gives a machine an address at which the control machine can't
// identify it, and then restores a backup that lacks the machine's slice.
func TestAdviceForAnUncheckedAddress(t *testing.T) {
	p := newTwoPorts(t, "reports")
	p.script("m1", "echo correct horse >/root/phrase; clusterctl backup --passphrase-file /root/phrase /root/saved")
	p.deploy(9000, 9001)
	p.servesAll()
	shows := func(text string, command ...string) {
		t.Helper()
		p.eventually(command[0]+" shows "+text, 2*time.Minute, func() (string, bool) {
			seen := p.try(command...).String()
			return seen, strings.Contains(seen, text)
		})
	}

	p.must("m2", "nft", "table inet closed { chain in { type filter hook input priority -10; iifname eth0 tcp dport 7421 reject with tcp reset; }; }")
	if err := p.lab.SetAddress("m2", "10.77.0.99"); err != nil {
		t.Fatal(err)
	}
	shows("its machine is not found at 10.77.0.99:7421", "status")
	p.gets("https://member.example.org/", "public") // the tunnel identifies the machine
	p.must("m2", "nft", "delete table inet closed")
	shows("10.77.0.99:9000", "routes", "--output", "json")
	p.servesAll()

	p.keepsUnits("a restore", p.active("member.service"), func() {
		p.script("m1", "systemctl stop clusterd; rm -rf /var/lib/clusterd; clusterd restore --yes --passphrase-file /root/phrase /root/saved; systemctl start clusterd")
		shows("member.service", "adopt")
		shows(`"hostname": "m2"`, "network", "list", "ports", "--output", "json") // nothing but its proof gives it the slice
		p.ctl("adopt", "*")
		p.servesAll()
	})
}

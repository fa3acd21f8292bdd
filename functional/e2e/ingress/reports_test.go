package ingress

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/website"
)

// TestAdviceForAnUncheckedAddress gives a machine an address at which the control machine can't
// identify it, and then restores a backup that lacks the machine's slice.
func TestAdviceForAnUncheckedAddress(t *testing.T) {
	p := website.NewTwoPorts(t, "reports")
	p.Script("m1", "echo correct horse >/root/phrase; clusterctl backup --passphrase-file /root/phrase /root/saved")
	deploy(p, 9000, 9001)
	servesAll(p)
	shows := func(text string, command ...string) {
		t.Helper()
		p.Eventually(command[0]+" shows "+text, 2*time.Minute, func() (string, bool) {
			seen := p.Try(command...).String()
			return seen, strings.Contains(seen, text)
		})
	}

	p.Must("m2", "nft", "table inet closed { chain in { type filter hook input priority -10; iifname eth0 tcp dport 7421 reject with tcp reset; }; }")
	if err := p.Lab.SetAddress("m2", "10.77.0.99"); err != nil {
		t.Fatal(err)
	}
	shows("its machine is not found at 10.77.0.99:7421", "status")
	p.Gets("https://member.example.org/", "public") // the tunnel identifies the machine
	p.Must("m2", "nft", "delete table inet closed")
	shows("10.77.0.99:9000", "routes", "--output", "json")
	servesAll(p)

	p.KeepsUnits("a restore", p.Active("member.service"), func() {
		p.Script("m1", "systemctl stop clusterd; rm -rf /var/lib/clusterd; clusterd restore --yes --passphrase-file /root/phrase /root/saved; systemctl start clusterd")
		shows("member.service", "adopt")
		shows(`"hostname": "m2"`, "network", "list", "ports", "--output", "json") // nothing but its proof gives it the slice
		p.Ctl("adopt", "*")
		servesAll(p)
	})
}

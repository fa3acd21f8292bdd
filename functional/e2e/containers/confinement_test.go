package containers

import (
	"regexp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// TestConfinedContainerRuns: a deployer's container gets its volume, its secret and its bundled
// file, with IDs that aren't the machine's. A machine's own unit is not started through the set,
// and nothing is taken that was made there by hand.
func TestConfinedContainerRuns(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("kiosk", "kiosk-volume", "kiosk-network")
	dir := c.Must("m1", "mktemp", "-d")
	c.Must("m1", "sh", "-c", "cd "+dir+" && mkdir kiosk && printf sesame >key && clusterd operator kiosk-ci --role deployer --set kiosk")
	write := func(file, text string) { c.Pipe("m1", []byte(text), "cat >"+dir+"/kiosk/"+file) }
	address := c.MachineCalled("m1").Address
	ci := func(code int, command, want string) {
		t.Helper()
		as := " && clusterctl --endpoint https://" + address + ":7421 --cert kiosk-ci.crt --key kiosk-ci.key --ca kiosk-ci-ca.crt "
		if out, got := c.On("m1", "sh", "-c", "cd "+dir+as+command); got != code || !strings.Contains(out, want) {
			t.Fatalf("%s: want exit code %d and %q, got %d:\n%s", command, code, want, got, out)
		}
	}
	const confined = `[Container]
Image=busybox
UserNS=auto
RunInit=yes
Secret=kiosk-key
Network=kiosk.network
Volume=kiosk.volume:/data
Volume=./motto:/motto:ro
Exec=sh -c 'cat /run/secrets/kiosk-key >/data/key && echo has $(cat /data/key /motto /proc/self/uid_map) && exec sleep infinity'
[X-Cluster]
MachineID=m1
UpdateSettle=1
`
	write("kiosk.volume", "[Volume]\n[X-Cluster]\nUpdateSettle=1\n")
	write("kiosk.network", "[Network]\nNetworkDeleteOnStop=yes\n[X-Cluster]\nUpdateSettle=1\n")
	write("motto", " open\n")
	write("kiosk.container", confined)
	ci(5, "verify kiosk", "kiosk/kiosk.container:5: the application kiosk has no secret kiosk-key")
	ci(0, "secret set --set kiosk kiosk-key key", "")
	ci(0, "apply --yes kiosk", "kiosk.service")
	has := regexp.MustCompile(`has sesame open 0 [1-9][0-9]+ 65536\n?`)
	c.Eventually("it has all three, and a range of IDs of its own", cluster.Soon, func() (string, bool) {
		seen := c.Journal("m1", "kiosk.service")
		return seen, has.MatchString(seen)
	})

	if out, code := c.On("m1", "stat", "-c", "%a", "/var/lib/nsrun/volumes"); code != 0 || strings.TrimSpace(out) != "700" {
		t.Errorf("other users can reach its files: %s", out)
	}

	c.Must("m2", "sh", "-c", "nsrun volume create kiosk-hand && nsrun network create kiosk-hand && nsrun run --name kiosk-hand --network none busybox true")
	for _, hand := range []struct{ kind, text string }{
		{"volume", "[Volume]\nVolumeName=kiosk-hand\n"},
		{"network", "[Network]\nNetworkName=kiosk-hand\n"},
		{"container", "[Container]\nImage=busybox\nUserNS=auto\nDropCapability=NET_RAW\nContainerName=kiosk-hand\n"},
	} {
		write("kiosk-thief."+hand.kind, hand.text)
		ci(5, "apply --yes kiosk", "machine m2 has a "+hand.kind+" kiosk-hand")
		c.Must("m1", "rm", dir+"/kiosk/kiosk-thief."+hand.kind)
		c.Must("m2", "nsrun", hand.kind, "rm", "kiosk-hand")
	}

	cluster.HostUnit(c, "m2", "/etc/systemd/system", "kiosk-own.service", "kiosk-own.service")
	write("kiosk-own.container", "[Container]\nImage=busybox\nUserNS=auto\nDropCapability=NET_RAW\n")
	write("kiosk.container", confined+"[Unit]\nWants=kiosk-own.service\n")
	ci(5, "apply --yes kiosk", "machine m2 has a unit of that name")

	c.Ctl("destroy", "kiosk", "kiosk-volume", "kiosk-network")
	c.Ctl("secret", "rm", "kiosk-key")
	c.Ctl("volume", "rm", "--yes", "systemd-kiosk")
}

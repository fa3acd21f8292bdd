package lab

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func TestProfilesAreGivenInTurn(t *testing.T) {
	needs.Lab(t, bin)
	kinds, err := Options{Machines: 3, Profiles: []Profile{UFW, Firewalld}}.kinds()
	want := []Kind{{Profile: UFW}, {Profile: Firewalld, DiskBytes: xfsDefault}, {Profile: UFW}}
	if err != nil || fmt.Sprint(kinds) != fmt.Sprint(want) {
		t.Errorf("got %v, %v; want %v", kinds, err, want)
	}
	for name, o := range map[string]Options{
		"an empty name":               {Machines: 2, Profiles: []Profile{UFW, ""}},
		"an unknown profile":          {Machines: 1, Profiles: []Profile{"pf"}},
		"a profile without a machine": {Machines: 1, Profiles: []Profile{UFW, Docker}},
		"a disk too small for XFS":    {Machines: 1, Profiles: []Profile{Firewalld}, Machine: Kind{DiskBytes: diskMin}},
	} {
		if _, err := o.kinds(); !errors.Is(err, ErrOption) {
			t.Errorf("%s: got %v, want %v", name, err, ErrOption)
		}
	}
}

// accepts says whether a connection to address succeeds within the time.
func accepts(t *testing.T, l *Lab, address string, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	for ; ctx.Err() == nil; pause(100 * time.Millisecond) {
		if conn, err := l.Dial(ctx, address); err == nil {
			conn.Close()
			return true
		}
	}
	return false
}

// Everything is checked in the second boot, so the neighbours are enabled, not only started.
func TestProfiles(t *testing.T) {
	for profile, has := range map[Profile]string{
		UFW:       "ufw status verbose | grep 'deny (incoming)'; resolvectl query localhost; /usr/lib/systemd/systemd-networkd-wait-online -i eth0",
		Nftables:  "nft list chain inet filter forward | grep 'policy drop'",
		Firewalld: "firewall-cmd --state; nm-online -s; nmcli -t device | grep '^eth0:.*:connected:eth0'; stat -f -c %T /var | grep xfs",
		Docker:    "docker ps | grep neighbour; iptables -S FORWARD | grep 'P FORWARD DROP'",
	} {
		t.Run(string(profile), func(t *testing.T) {
			l := bootWith(t, Options{Name: "t-profile", Machines: 1, Machine: Kind{Profile: profile, DiskBytes: 1 << 30}})
			checkPowerCut(t, l, "m1", l.Kill)
			script(t, l, "m1", has+"; systemctl --failed; systemctl is-system-running; busybox httpd -p 7427; busybox httpd -p 7429")
			const address = "10.77.0.99"
			if err := l.SetAddress("m1", address); err != nil {
				t.Fatal(err)
			}
			if !accepts(t, l, address+":7427", bootLimit) {
				t.Error("a port of the cluster is closed")
			}
			if profile == Docker && !accepts(t, l, address+":"+DockerPort, bootLimit) {
				t.Error("docker's container doesn't answer")
			}
			if profile != Docker && accepts(t, l, address+":7429", time.Second) {
				t.Error("the firewall admits a port that nobody opened")
			}
		})
	}
}

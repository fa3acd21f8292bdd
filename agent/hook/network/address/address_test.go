package address

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/unit/container"
)

func unitWith(t *testing.T, addresses string) hook.Unit {
	src := []byte("[Service]\nExecStart=/bin/true\n[X-Cluster]\nAddress=" + addresses + "\n")
	loaded, err := container.Load("a.service", src)
	if err != nil {
		t.Fatal(err)
	}
	return hook.Unit{Name: "a.service", Source: src, Loaded: *loaded}
}

// onMachine is the hook on a machine that has 192.0.2.1/24, and 192.0.2.53 while held is true.
func onMachine(t *testing.T, held *atomic.Bool) *Hook {
	h := New(t.TempDir(), "/usr/bin/nsrun", "/run/ended", "/run/cut-off")
	link := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}}
	h.list = func() (lasting, floats []own.Address, _ error) {
		if held.Load() {
			floats = []own.Address{{Prefix: netip.MustParsePrefix("192.0.2.53/32"), Link: link}}
		}
		return []own.Address{{Prefix: netip.MustParsePrefix("192.0.2.1/24"), Link: link}}, floats, nil
	}
	return h
}

func TestAMachineSaysWhyItCannotHaveAnAddress(t *testing.T) {
	h := onMachine(t, &atomic.Bool{})
	for addresses, want := range map[string]string{
		"192.0.2.53/24":                 "",
		"192.0.2.53/24 2001:db8::53/64": "give the machine an address of its own in 2001:db8::/64",
		"192.0.2.1/24":                  "it is this machine's own address on eth0",

		"203.0.113.7/32 2001:db8::53/64\nAddressLink=eth0": "",
		"192.0.2.53/24\nAddressLink=eth1":                  "this machine has no link eth1",
		"192.0.2.1/32\nAddressLink=eth0":                   "it is this machine's own address on eth0",
	} {
		if err := h.Do(t.Context(), hook.Step{}, unitWith(t, addresses)); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", addresses, err, want)
		}
	}
}

func TestAUnitWaitsForTheAddressThatItGivesUp(t *testing.T) {
	for _, c := range []struct {
		name  string
		event hook.Event
		next  string
		waits bool
	}{
		{"it is gone", hook.Gone, "192.0.2.53/24", true},
		{"its new file has another", hook.Writing, "192.0.2.54/24", true},
		{"its new file has another link", hook.Writing, "192.0.2.53/24\nAddressLink=eth1", true},
		{"its new file keeps it", hook.Writing, "192.0.2.53/24 192.0.2.54/24", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var held atomic.Bool
			held.Store(true)
			h := onMachine(t, &held)
			h.Adopt(slices.Values([]hook.Unit{unitWith(t, "192.0.2.53/24")}))
			if err := h.Notify(t.Context(), c.event, unitWith(t, c.next)); (err != nil) != c.waits {
				t.Errorf("%s, and the address stays: got %v", c.name, err)
			}
			defer time.AfterFunc(time.Second, func() { held.Store(false) }).Stop()
			if err := h.Notify(t.Context(), c.event, unitWith(t, c.next)); err != nil || held.Load() == c.waits {
				t.Errorf("%s: got %v, with the address there: %v", c.name, err, held.Load())
			}
		})
	}
}

func TestAShutdownWaitsForTheAddresses(t *testing.T) {
	for _, c := range []struct {
		stopTakes time.Duration
		killWorks bool
		want      string
	}{
		{time.Second, true, "1s, 0 kills: <nil>"},
		{time.Minute, true, "2s, 1 kills: <nil>"},
		{time.Minute, false, "7s, 1 kills: give up 192.0.2.53: the machine still has it"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var held atomic.Bool
			held.Store(true)
			h, began, kills := onMachine(t, &held), time.Now(), 0
			h.kill = func(context.Context) error {
				kills++
				held.Store(!c.killWorks)
				return nil
			}
			h.Adopt(slices.Values([]hook.Unit{unitWith(t, "192.0.2.53/24")}))
			defer time.AfterFunc(c.stopTakes, func() { held.Store(false) }).Stop()
			err := h.Release(t.Context())
			if got := fmt.Sprintf("%v, %d kills: %v", time.Since(began).Round(time.Second), kills, err); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

package tunnel

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

func TestARetryNamesAPeerOnceInEachCall(t *testing.T) {
	stuck, working := wgtypes.Key{1}, wgtypes.Key{2}
	peer := Peer{Endpoint: netip.MustParseAddrPort("192.0.2.1:7425")}
	tunnel := Tunnel{applied: map[wgtypes.Key]Peer{stuck: peer, working: peer}}
	device := &wgtypes.Device{Peers: []wgtypes.Peer{{PublicKey: stuck}, {PublicKey: working, LastHandshakeTime: time.Now()}}}
	got := ""
	err := tunnel.retryHandshakes(map[wgtypes.Key]bool{stuck: true, working: true}, func(decide func(*wgtypes.Device) wgtypes.Config) error {
		for _, p := range decide(device).Peers {
			got += fmt.Sprintf("%d remove=%v at %v", p.PublicKey[0], p.Remove, p.Endpoint)
		}
		got += ";"
		return nil
	})
	if want := "1 remove=true at <nil>;1 remove=false at 192.0.2.1:7425;"; err != nil || got != want {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
}

package reach

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

//test:slow it waits for a handshake that hangs
func TestABlackHoleIsToldFromADeadPeer(t *testing.T) {
	needs.Root(t)
	for rule, want := range map[string]bool{"accept": false, "ip length > 1400 drop": true, "drop": false, "tcp flags syn reject": false} {
		t.Run(rule, func(t *testing.T) {
			t.Parallel()
			runtime.LockOSThread()
			if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
				t.Fatal(err)
			}
			script := "ip link set lo up mtu 1500 gso_max_segs 1; nft 'table ip path { chain c { type filter hook input priority 0; " + rule + "; }; }'"
			if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			peer := httptest.NewUnstartedServer(nil)
			peer.Config.ErrorLog = log.New(io.Discard, "", 0)
			peer.StartTLS()
			defer peer.Close()
			config := peer.Client().Transport.(*http.Transport).TLSClientConfig
			if got := losesLargePackets(t.Context(), netip.MustParseAddrPort(peer.Listener.Addr().String()), config, 5*time.Second); got != want {
				t.Errorf("got %t", got)
			}
		})
	}
}

package overlayd

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestASlowTunnelIsAwaitedAndAFailedOneIsNot(t *testing.T) {
	const never = time.Hour
	for _, row := range []struct {
		name, state   string
		listens, want time.Duration
	}{
		{"an idle machine", "412\n\n", 50 * time.Millisecond, 50 * time.Millisecond},
		{"its job is queued", "0\n70\n", 9 * time.Second, 9 * time.Second},
		{"its process is slow", "412\n\n", 9 * time.Second, 9 * time.Second},
		{"it has failed", "0\n\n", never, 2 * time.Second},
		{"systemd gives no answer", "", never, 2 * time.Second},
		{"it hangs", "412\n\n", never, startMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			started := awaitTunnel(2*time.Second, func() bool { return time.Since(began) >= row.listens }, func() string { return row.state })
			if took := time.Since(began); started != (row.listens != never) || took != row.want {
				t.Errorf("%s: got %t after %v, want %v", row.name, started, took, row.want)
			}
		})
	}
}

package node

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/network/announced"
	"github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// AnnounceVerb is the hidden command that calls [ServeAnnounce].
const AnnounceVerb = "announce"

// ServeAnnounce puts an address on the loopback interface, or with none removes it.
func ServeAnnounce(address string) error {
	var ip netip.Addr
	if err := ip.UnmarshalText([]byte(address)); err != nil {
		return err
	}
	return announced.Set(ip)
}

// setAnnounced has a service call ServeAnnounce, if that would change anything.
func setAnnounced(ctx context.Context, ip netip.Addr) error {
	if is, err := announced.Current(); err != nil || is == ip {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	argv := []string{self, AnnounceVerb}
	if ip.IsValid() {
		argv = append(argv, ip.String())
	}
	service := tools.Service{Prefix: "clusterd-announce-", Description: "Announced address on the loopback interface",
		Flags: []string{"--property=CapabilityBoundingSet=CAP_NET_ADMIN", "--property=RuntimeMaxSec=30"}}
	if said, err := service.Command(ctx, argv...).CombinedOutput(); err != nil {
		return fmt.Errorf("run %s with systemd-run: %w: %s", strings.Join(argv, " "), err, strings.TrimSpace(string(said)))
	}
	return nil
}

// keepAnnounced restores the announced address when a network manager has removed it.
func (d *daemon) keepAnnounced(ctx context.Context) {
	ip := d.id.Translated()
	if !ip.IsValid() {
		return
	}
	changed := make(chan struct{}, 1)
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() {
		defer close(changed)
		_ = own.WatchAddresses(ctx, changed) // watchOwnAddresses reports the same error
	})
	for range changed {
		for pauses := (backoff.Backoff{First: time.Second, Max: time.Minute}); ; pauses.Wait(ctx) {
			err := setAnnounced(ctx, ip)
			if err == nil || ctx.Err() != nil {
				break
			}
			d.log.Warn("this machine can't reach its own announced address; retrying", "error", err)
		}
	}
}

package overlays

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/registry"
	views "github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// ReportFirst records what the machine holds before it counts as alive: after a restore, the leader
// would otherwise give its machine subnets to others. It also removes the record of an earlier boot.
func (h *Hook) ReportFirst(ctx context.Context) {
	pauses := backoff.Backoff{First: retryFirst, Max: retryMax, NoJitter: true}
	for {
		err := h.writeRecord(ctx)
		h.mu.Lock()
		holds := len(h.held) > 0
		h.mu.Unlock()
		retries := registry.Unanswered(err) || h.env.RetriesFirstReport(err)
		if !holds || !retries || !pauses.Wait(ctx) {
			return // Run tries again after an error
		}
	}
}

// keepRecord keeps the machine's record, and its refusals, up to date until ctx ends.
func (h *Hook) keepRecord(ctx context.Context) {
	var retry, recheck <-chan time.Time
	pauses := backoff.Backoff{First: retryFirst, Max: retryMax, NoJitter: true}
	for logged := ""; ; {
		if err := h.writeRecord(ctx); err == nil {
			pauses.Reset()
			retry, logged = nil, ""
		} else {
			if pauses.Peek() == retryMax && err.Error() != logged && ctx.Err() == nil {
				logged = err.Error()
				h.env.Log.Warn("overlay networks not recorded; new ones have to wait", "error", err)
			}
			retry = time.After(pauses.Next())
		}
		if recheck == nil && len(h.refused()) > 0 {
			recheck = time.After(recheckEach)
		}
		select {
		case <-ctx.Done():
			return
		case <-h.record:
		case <-retry:
		case <-recheck:
			recheck = nil
			h.recheckRefusals(ctx)
		}
	}
}

// writeRecord makes the record say what the machine holds and is about to hold, and then writes
// the files that have waited for that.
func (h *Hook) writeRecord(ctx context.Context) error {
	epoch := h.env.Epoch()
	if epoch == 0 {
		return nil // ReportAgain follows
	}
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	if err := h.readRecord(ctx); err != nil {
		return err
	}
	recorded, value, err := h.wantedRecord(epoch)
	if err != nil {
		return err
	}
	if !bytes.Equal(value, h.written) {
		key := registry.TunnelKey(h.env.Machine)
		op := registry.Op{Key: key, Value: value}
		if value == nil {
			op = registry.Op{Delete: registry.Single(key)}
		}
		if _, err := h.env.Store.Commit(ctx, []registry.Precondition{{Key: registry.RemovedKey(h.env.Machine)}}, []registry.Op{op}); err != nil {
			h.setReread(true) // it may have been written
			return fmt.Errorf("write %s: %w", key, err)
		}
		h.written = value
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for n, s := range h.pending {
		switch {
		case s.Own.MachineSubnet != recorded[n].Own.MachineSubnet || s.Epoch != epoch:
		case h.awaitsRemoval(n):
			err = errors.Join(err, fmt.Errorf("join network %s again: its removal has not ended; see systemctl status clusterd-overlay.service", n))
		default:
			err = errors.Join(err, h.hold(s))
		}
	}
	return err
}

// removalMax ends the wait for a removal whose service has died: only a new file starts that again.
// The network's unit waits for twice as long.
const removalMax = 30 * time.Second

// awaitsRemoval says that nsrun still has the definition of a network that the machine has left.
// With a new file beside it, members would start on the old definition, which then disappears.
func (h *Hook) awaitsRemoval(n unit.Network) bool {
	if _, holds := h.held[n]; holds || !h.Defined(n).IsValid() {
		return false
	}
	if h.delayed[n].IsZero() {
		h.delayed[n] = time.Now()
	}
	return time.Since(h.delayed[n]) < removalMax
}

func (h *Hook) setReread(to bool) (was bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	was, h.reread = h.reread, to
	return was
}

// readRecord learns what the registry has, unless that is known.
func (h *Hook) readRecord(ctx context.Context) error {
	if !h.setReread(false) {
		return nil
	}
	key := registry.TunnelKey(h.env.Machine)
	found, err := h.env.Store.Range(ctx, registry.Single(key))
	if err != nil {
		h.setReread(true)
		return fmt.Errorf("read %s: %w", key, err)
	}
	h.written = nil
	for _, rec := range found.Records {
		h.written = append([]byte{}, rec.Value...)
		if t, err := registry.Decode[registry.Tunnel](rec); err == nil && !h.inherited {
			h.inheritRefusals(t)
		}
	}
	h.inherited = true
	return nil
}

// wantedRecord returns the record that the registry is to have, nil for none, and the networks in it.
func (h *Hook) wantedRecord(epoch uint64) (states map[unit.Network]overlay.State, value []byte, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.pending, func(n unit.Network, s overlay.State) bool {
		_, holds := h.held[n]
		return s.Epoch != epoch || !holds && !h.units[n]
	})
	states = maps.Clone(h.held)
	if maps.Copy(states, h.pending); len(states)+len(h.refusals) == 0 {
		return nil, nil, nil
	}
	if h.key.Public == "" {
		if h.key, err = makeKey(h.keyFile, h.env.Machine); err != nil {
			return nil, nil, fmt.Errorf("make the tunnel's key %s: %w", h.keyFile, err)
		}
	}
	return states, registry.Encode(tunnel(h.key, epoch, states, h.refusals)), nil
}

// tunnel is the record of a machine that holds some networks and refuses others.
func tunnel(key views.Key, epoch uint64, held map[unit.Network]overlay.State, refusals map[unit.Network]string) *registry.Tunnel {
	t := &registry.Tunnel{PublicKey: key.Public, KeyProof: key.Proof, Port: views.Port, Epoch: epoch}
	for n, s := range held {
		record := &registry.HeldNetwork{Name: string(n), Blocks: texts(s.Blocks), MachineSubnet: s.Own.MachineSubnet.String(), Pools: texts(s.Pools)}
		// They are still the network's, and the machine subnet may be in one.
		record.Blocks = append(record.Blocks, slices.Sorted(slices.Values(texts(slices.Collect(maps.Keys(s.LeftOut)))))...)
		if s.Epoch < epoch { // callers may have resolved names that the restored registry doesn't know
			record.Addresses, record.Proof = map[string]string{}, s.Proof
			for _, service := range s.Services {
				if service.Address.IsValid() {
					record.Addresses[service.Name] = service.Address.String()
				}
			}
		}
		t.Networks = append(t.Networks, record)
	}
	for n, why := range refusals {
		t.Networks = append(t.Networks, &registry.HeldNetwork{Name: string(n), Refusal: why})
	}
	slices.SortFunc(t.Networks, func(a, b *registry.HeldNetwork) int { return strings.Compare(a.Name, b.Name) })
	return t
}

func texts(prefixes []netip.Prefix) (all []string) {
	for _, p := range prefixes {
		all = append(all, p.String())
	}
	return all
}

// makeKey writes the machine's key to a file. The seed is kept beside it, and made if there is none.
func makeKey(file string, m registry.MachineID) (views.Key, error) {
	var seed [ed25519.SeedSize]byte
	stored, err := os.ReadFile(file + ".seed")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return views.Key{}, err
	}
	if copy(seed[:], stored) < len(seed) { // a damaged one is replaced
		_, _ = rand.Read(seed[:]) // it never fails
		if err := atomicfile.Write(file+".seed", seed[:], 0o600); err != nil {
			return views.Key{}, err
		}
	}
	key := views.NewKey(seed, m)
	if err := atomicfile.Write(file, []byte(key.Private+"\n"), 0o600); err != nil {
		return views.Key{}, err
	}
	return key, nil
}

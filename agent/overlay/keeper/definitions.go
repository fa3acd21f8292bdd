package keeper

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/overlay"
)

// definitions tells nsrun which networks are ready.
type definitions struct {
	told bool // nsrun-network has run since the last change
	// newLink: the tunnel's link has yet to get its settings from nsrun-network.
	newLink atomic.Bool
}

func define(states []overlay.State, mtu int) (all []network.Named) {
	for _, s := range states {
		var blocks []network.Prefix
		for _, b := range s.Blocks {
			blocks = append(blocks, prefix(b))
		}
		all = append(all, network.Overlay(string(s.Name), prefix(s.Own.Slice), blocks, s.Internal, mtu))
	}
	return all
}

func prefix(p netip.Prefix) network.Prefix {
	return network.Prefix{Base: network.Address(binary.BigEndian.Uint32(p.Addr().AsSlice())), Bits: p.Bits()}
}

func sameDefinition(a, b network.Named) bool {
	return a.Name == b.Name && a.Subnet == b.Subnet && a.Internal == b.Internal && a.MTU == b.MTU && slices.Equal(a.Blocks, b.Blocks)
}

func (d *definitions) apply(ctx context.Context, wanted []network.Named) error {
	err := d.write(wanted)
	if d.newLink.Swap(false) || !d.told {
		failed := updateContainers(ctx)
		d.told, err = failed == nil, errors.Join(err, failed)
	}
	return err
}

func (d *definitions) write(wanted []network.Named) error {
	present, err := network.Overlays.List()
	if err != nil || slices.EqualFunc(present, wanted, sameDefinition) {
		return err
	}
	dir, err := network.Open(network.RunDir)
	if err != nil {
		return err
	}
	unlock, err := dir.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	d.told = false
	for _, n := range present {
		if !slices.ContainsFunc(wanted, func(w network.Named) bool { return w.Name == n.Name }) {
			err = errors.Join(err, network.Overlays.Drop(n.Name))
		}
	}
	for _, n := range wanted {
		if !slices.ContainsFunc(present, func(p network.Named) bool { return sameDefinition(p, n) }) {
			err = errors.Join(err, network.Overlays.Put(n))
		}
	}
	return err
}

func updateContainers(ctx context.Context) error {
	program, err := findProgram("nsrun-network")
	if err != nil {
		return errors.New("update containers' networks: nsrun-network is missing; install it beside clusterd")
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if out, err := exec.CommandContext(ctx, program, "overlays", "--run", network.RunDir).CombinedOutput(); err != nil {
		return fmt.Errorf("update containers' networks: %w: %s", err, bytes.ReplaceAll(bytes.TrimSpace(out), []byte("\n"), []byte(" ")))
	}
	return nil
}

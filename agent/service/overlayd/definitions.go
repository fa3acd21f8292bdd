package overlayd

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

	"github.com/clusterd/clusterd/agent/linux/subprocess"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/overlay"
)

// request is what the second stage wants of the third after one of its passes.
type request struct {
	pass     uint64
	networks []network.Named
}

// definitions tells nsrun which networks need rules, and which are ready.
type definitions struct {
	ruled atomic.Uint64 // the latest pass whose networks have all got their rules
	told  bool          // nsrun-network has run since the last change
	// newLink: the tunnel's link has yet to get its settings from nsrun-network.
	newLink atomic.Bool
}

// define returns the networks' definitions, without an MTU.
func define(states []overlay.State) (all []network.Named) {
	for _, s := range states {
		var blocks []network.Prefix
		for _, b := range s.Blocks {
			blocks = append(blocks, prefix(b))
		}
		n := network.Overlay(string(s.Name), prefix(s.Own.MachineSubnet), blocks, s.Internal, 0)
		n.Ingress = s.Own.Ingress
		all = append(all, n)
	}
	return all
}

// subnetsSince has, by a definition's ID, the pass since which it has been in every plan. A machine subnet
// that leaves and returns may lose its rules meanwhile, so it counts as new.
type subnetsSince map[string]uint64

// inheritSubnets returns the machine subnets that an earlier process has connected. Their traffic goes on.
func inheritSubnets() (subnetsSince, error) {
	since := subnetsSince{}
	present, err := network.Overlays.List()
	for _, n := range present {
		if !n.Pending {
			since[n.ID] = 0
		}
	}
	return since, err
}

// next returns the machine subnets after a pass that has these networks.
func (before subnetsSince) next(pass uint64, networks []network.Named) subnetsSince {
	since := subnetsSince{}
	for _, n := range networks {
		since[n.ID] = pass
		if first, known := before[n.ID]; known {
			since[n.ID] = first
		}
	}
	return since
}

func prefix(p netip.Prefix) network.Prefix {
	return network.Prefix{Base: network.Address(binary.BigEndian.Uint32(p.Addr().AsSlice())), Bits: p.Bits()}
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
	same := func(a, b network.Named) bool { return a.SameOverlay(b) && a.Pending == b.Pending }
	present, err := network.Overlays.List()
	if err != nil || slices.EqualFunc(present, wanted, same) {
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
	d.told = d.told && slices.EqualFunc(present, wanted, network.Named.SameOverlay)
	for _, n := range present {
		if !slices.ContainsFunc(wanted, func(w network.Named) bool { return w.Name == n.Name }) {
			err = errors.Join(err, network.Overlays.Drop(n.Name))
		}
	}
	for _, n := range wanted {
		if !slices.ContainsFunc(present, func(p network.Named) bool { return same(p, n) }) {
			err = errors.Join(err, network.Overlays.Put(n))
		}
	}
	return err
}

func updateContainers(ctx context.Context) error {
	path, err := subprocess.Find("nsrun-network")
	if err != nil {
		return errors.New("update containers' networks: nsrun-network is missing; install it beside clusterd")
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if out, err := exec.CommandContext(ctx, path, "overlays", "--run", network.RunDir).CombinedOutput(); err != nil {
		return fmt.Errorf("update containers' networks: %w: %s", err, bytes.ReplaceAll(bytes.TrimSpace(out), []byte("\n"), []byte(" ")))
	}
	return nil
}

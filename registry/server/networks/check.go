package networks

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Prober probes the tunnels from this machine to the others of a network. Its error is
// [fs.ErrNotExist] if the machine doesn't have the network.
type Prober func(context.Context, unit.Network) ([]overlay.Path, error)

// probeWait is how long a machine has for its probes.
const probeWait = 15 * time.Second

// check answers overlay.CheckCall. It asks its machines, at most overlay.AskedMax, side by side.
func (h handlers) check(r *handler.Request, _ api.None) (*overlay.Check, error) {
	n := unit.Network(r.PathValue("network"))
	p, err := h.Recent(r.Context())
	if err == nil {
		err = checkOverlay(p, n)
	}
	if err != nil {
		return nil, err
	}
	peers := h.directory.peersOf(p, n)
	asked, err := chooseAsked(p, n, peers, r.URL.Query().Get("machine"))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), probeWait)
	defer cancel()
	pairs := make([][]overlay.Pair, len(asked))
	var asking sync.WaitGroup
	for i, peer := range asked {
		probe := h.proberOf(p, peer) // a snapshot is not for concurrent use
		asking.Go(func() { pairs[i] = pairsFrom(ctx, peer, n, probe) })
	}
	asking.Wait()
	out := &overlay.Check{Network: n, Machines: len(peers), Asked: len(asked), Pairs: []overlay.Pair{}}
	out.Pairs = append(out.Pairs, slices.Concat(pairs...)...)
	return out, nil
}

// chooseAsked returns the machine that the caller has named, or else a random sample, by host name.
func chooseAsked(p *status.Snapshot, n unit.Network, peers []overlay.Peer, named string) ([]overlay.Peer, error) {
	if named != "" {
		m, err := p.Find(named)
		if err != nil {
			return nil, err
		}
		peer, ok := overlay.View{Peers: peers}.Peer(m)
		if !ok {
			return nil, api.NotFound("%s: machine %s has no member of it; see clusterctl network list %[1]s", n, p.Called(m))
		}
		return []overlay.Peer{peer}, nil
	}
	sample := slices.Clone(peers)
	rand.Shuffle(len(sample), func(i, j int) { sample[i], sample[j] = sample[j], sample[i] })
	sample = sample[:min(len(sample), overlay.AskedMax)]
	slices.SortFunc(sample, func(a, b overlay.Peer) int {
		return cmp.Or(cmp.Compare(a.Hostname, b.Hostname), cmp.Compare(a.Machine, b.Machine))
	})
	return sample, nil
}

// proberOf returns the way to ask a machine.
func (h handlers) proberOf(p *status.Snapshot, peer overlay.Peer) Prober {
	if peer.Machine == h.Machine {
		return h.probeHere
	}
	client, err := h.remote.Peer(p, peer.Machine)
	if info := p.Machine(peer.Machine); !info.Reachable() {
		err = errors.New("it is " + info.State)
	}
	return func(ctx context.Context, n unit.Network) ([]overlay.Path, error) {
		if err != nil {
			return nil, err
		}
		answer, err := rpc.Do(ctx, client, rpc.At(overlay.LocalCheckCall, string(n)), api.None{})
		return answer.Paths, err
	}
}

func pairsFrom(ctx context.Context, peer overlay.Peer, n unit.Network, probe Prober) (pairs []overlay.Pair) {
	from := api.MachineName{Machine: peer.Machine, Hostname: peer.Hostname}
	paths, err := probe(ctx, n)
	if errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("no answer in " + probeWait.String())
	}
	if host := cmp.Or(peer.Hostname, peer.Machine.Short()); err != nil {
		paths = []overlay.Path{{Problem: host + " has not probed the others: " + err.Error(), Fix: "see clusterctl status " + host}}
	}
	slices.SortStableFunc(paths, func(a, b overlay.Path) int { return cmp.Compare(a.Hostname, b.Hostname) })
	for _, path := range paths {
		pairs = append(pairs, overlay.Pair{From: from, Path: path})
	}
	return pairs
}

// localCheck answers overlay.LocalCheckCall.
func (h handlers) localCheck(r *handler.Request, _ api.None) (*overlay.Paths, error) {
	ctx, cancel := context.WithTimeout(r.Context(), probeWait)
	defer cancel()
	paths, err := h.probeHere(ctx, unit.Network(r.PathValue("network")))
	return &overlay.Paths{Paths: paths}, err
}

func (h handlers) probeHere(ctx context.Context, n unit.Network) ([]overlay.Path, error) {
	if h.probe == nil {
		return nil, control.RunsNothing()
	}
	if !n.IsValid() { // it becomes a file's name
		return nil, api.BadRequest("%q is not the name of a .network file; write it as shop.network", n)
	}
	paths, err := h.probe(ctx, n)
	if errors.Is(err, fs.ErrNotExist) {
		err = api.NotFound("it has not set up %s", n)
	}
	return paths, err
}

package etcdproxy

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

// A lease id chosen by the gate carries its machine in the upper bits, so that
// every gate knows whose it is without asking.
const (
	leaseOwnBits = 24
	leaseMask    = int64(1)<<leaseOwnBits - 1
)

func leaseOwner(m registry.MachineID) int64 {
	sum := sha256.Sum256([]byte(m))
	return int64(binary.BigEndian.Uint64(sum[:8])>>1) &^ leaseMask
}

func newLeaseID(m registry.MachineID) int64 {
	var random [8]byte
	rand.Read(random[:])
	return leaseOwner(m) | int64(binary.BigEndian.Uint64(random[:]))&leaseMask
}

// leases are those that this gate has seen, by machine. It is a hint: what isn't
// here is looked up in etcd.
type leases struct {
	mu    sync.Mutex
	seen  map[registry.MachineID]map[int64]time.Time // until when each lasts
	swept time.Time
}

// leasesSweep is how often machines that are gone are forgotten.
const leasesSweep = time.Hour

// owns says whether a lease is known to be a machine's.
func (l *leases) owns(m registry.MachineID, id int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Before(l.seen[m][id])
}

// note remembers a lease and reports false if its machine has too many. Every
// keep-alive passes through here, so it must not look at other machines'
// leases.
func (l *leases) note(id int64, m registry.MachineID, seconds int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Sub(l.swept) > leasesSweep {
		l.sweep(now)
	}
	own := l.seen[m]
	if own == nil {
		own = map[int64]time.Time{}
		l.seen[m] = own
	}
	if _, known := own[id]; !known {
		forgetPast(own, now)
		if len(own) >= leasesMax {
			return false
		}
	}
	own[id] = now.Add(time.Duration(seconds+1) * time.Second)
	return true
}

func (l *leases) sweep(now time.Time) {
	l.swept = now
	for m, own := range l.seen {
		if forgetPast(own, now); len(own) == 0 {
			delete(l.seen, m)
		}
	}
}

func forgetPast(own map[int64]time.Time, now time.Time) {
	maps.DeleteFunc(own, func(_ int64, until time.Time) bool { return now.After(until) })
}

func (l *leases) forget(m registry.MachineID, id int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.seen[m], id)
}

// mayUseLease refuses the leases of other machines. A lease that this gate doesn't
// know belongs to m if it holds keys and m may lease all of them. A lease that
// doesn't exist belongs to nobody; etcd will say so.
func (g *Gate) mayUseLease(ctx context.Context, m registry.MachineID, id int64) error {
	if id&^leaseMask == leaseOwner(m) {
		return nil
	}
	if g.leases.owns(m, id) {
		return nil
	}
	lease, err := g.config.Backend.Lease.LeaseTimeToLive(onward(ctx), &etcdserverpb.LeaseTimeToLiveRequest{ID: id, Keys: true})
	if err != nil {
		return err
	}
	if lease.GetTTL() <= 0 {
		return rpctypes.ErrGRPCLeaseNotFound
	}
	own, rights := len(lease.GetKeys()) > 0, g.rights(m)
	for _, key := range lease.GetKeys() {
		own = own && covers(rights.leased, key, nil)
	}
	if !own {
		return g.refuse(m, "use lease %x, which is not its own", id)
	}
	g.leases.note(id, m, lease.GetTTL())
	return nil
}

// leaseServer is etcd's Lease service, for each machine's own leases.
type leaseServer struct {
	etcdserverpb.UnimplementedLeaseServer
	gate *Gate
}

func (s *leaseServer) LeaseGrant(ctx context.Context, r *etcdserverpb.LeaseGrantRequest) (*etcdserverpb.LeaseGrantResponse, error) {
	m := machineOf(ctx)
	if r.GetID() < 0 || r.GetTTL() <= 0 || r.GetTTL() > leaseSecondsMax {
		return nil, s.gate.refuse(m, "make lease %x of %d s; at most %d s", r.GetID(), r.GetTTL(), leaseSecondsMax)
	}
	chosen := r.GetID() != 0
	if !chosen {
		r.ID = newLeaseID(m)
	}
	resp, err := s.gate.config.Backend.Lease.LeaseGrant(onward(ctx), r)
	if err != nil {
		return nil, err
	}
	if !s.gate.leases.note(resp.GetID(), m, resp.GetTTL()) {
		revoke := &etcdserverpb.LeaseRevokeRequest{ID: resp.GetID()}
		if _, err := s.gate.config.Backend.Lease.LeaseRevoke(onward(ctx), revoke); err != nil {
			s.gate.config.Log.Debug("lease not revoked; it will expire", "machine", m, "error", err)
		}
		return nil, status.Errorf(codes.ResourceExhausted, "%smachine %s more than %d leases at once", etcd.RefusedMark, m, leasesMax)
	}
	return resp, nil
}

func (s *leaseServer) LeaseRevoke(ctx context.Context, r *etcdserverpb.LeaseRevokeRequest) (*etcdserverpb.LeaseRevokeResponse, error) {
	if err := s.gate.mayUseLease(ctx, machineOf(ctx), r.GetID()); err != nil {
		return nil, err
	}
	resp, err := s.gate.config.Backend.Lease.LeaseRevoke(onward(ctx), r)
	if err == nil {
		s.gate.leases.forget(machineOf(ctx), r.GetID())
	}
	return resp, err
}

func (s *leaseServer) LeaseTimeToLive(ctx context.Context, r *etcdserverpb.LeaseTimeToLiveRequest) (*etcdserverpb.LeaseTimeToLiveResponse, error) {
	if err := s.gate.mayUseLease(ctx, machineOf(ctx), r.GetID()); err != nil {
		return nil, err
	}
	return s.gate.config.Backend.Lease.LeaseTimeToLive(onward(ctx), r)
}

func (s *leaseServer) LeaseLeases(ctx context.Context, _ *etcdserverpb.LeaseLeasesRequest) (*etcdserverpb.LeaseLeasesResponse, error) {
	return nil, s.gate.refuse(machineOf(ctx), "list all leases")
}

func (s *leaseServer) LeaseKeepAlive(stream etcdserverpb.Lease_LeaseKeepAliveServer) error {
	m := machineOf(stream.Context())
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		resp, err := s.keepAlive(stream.Context(), m, r)
		if err != nil {
			return err
		}
		if err := stream.Send(resp); err != nil {
			return err
		}
	}
}

func (s *leaseServer) keepAlive(ctx context.Context, m registry.MachineID, r *etcdserverpb.LeaseKeepAliveRequest) (*etcdserverpb.LeaseKeepAliveResponse, error) {
	err := s.gate.mayUseLease(ctx, m, r.GetID())
	if errors.Is(rpctypes.Error(err), rpctypes.ErrLeaseNotFound) {
		return &etcdserverpb.LeaseKeepAliveResponse{Header: &etcdserverpb.ResponseHeader{}, ID: r.GetID()}, nil
	}
	if err != nil {
		return nil, err
	}
	resp, err := s.gate.config.Backend.KeepAlive(ctx, r)
	if err == nil && resp.GetTTL() > 0 {
		s.gate.leases.note(r.GetID(), m, resp.GetTTL())
	}
	return resp, err
}

package control

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Peers reaches the clusterds of other machines.
type Peers interface {
	// Client returns a client for machine m, whose API is at host:port. The
	// client belongs to the Peers; the caller does not close it.
	Client(m registry.MachineID, hostPort string) (*api.Client, error)
}

// Local is what the API needs of the machine it runs on.
type Local interface {
	// Journal copies the unit's journal to w; with Follow, until ctx ends.
	Journal(ctx context.Context, name unit.Name, o api.JournalOptions, w io.Writer) error
	// Status writes what `systemctl status` does and returns its exit code.
	Status(ctx context.Context, name unit.Name, w io.Writer) (exit int, err error)
	// Verify writes what this machine's systemd says of unit files, a line each:
	// "name:line: what", with "warning: " in front of mere warnings. It returns 0
	// when there is nothing but warnings, else 1. It runs nothing.
	Verify(ctx context.Context, r api.VerifyRequest, w io.Writer) (exit int, err error)
	// Text writes the unit's file as it was submitted, from what the machine has.
	Text(ctx context.Context, name unit.Name, w io.Writer) error
}

// peerLocal is the Local of another machine.
type peerLocal struct{ client *api.Client }

func (r peerLocal) Journal(ctx context.Context, name unit.Name, o api.JournalOptions, w io.Writer) error {
	return calls.LocalJournal(ctx, r.client, name, o, w)
}

func (r peerLocal) Status(ctx context.Context, name unit.Name, w io.Writer) (int, error) {
	return rpc.Copy(ctx, r.client, rpc.At(calls.LocalStatusCall, string(name)), api.None{}, w)
}

func (r peerLocal) Verify(ctx context.Context, v api.VerifyRequest, w io.Writer) (int, error) {
	return rpc.Copy(ctx, r.client, calls.LocalVerifyCall, v, w)
}

func (r peerLocal) Text(ctx context.Context, name unit.Name, w io.Writer) error {
	return api.Download(ctx, r.client, rpc.Public(rpc.At(calls.LocalTextCall, string(name))), w)
}

// RunsNothing is the error of a call that needs a part which this machine does not have.
func RunsNothing() error {
	return &api.Problem{Status: http.StatusNotImplemented, Exit: api.ExitFailed, Message: "this clusterd runs no units"}
}

// Remote asks other machines.
type Remote struct {
	Peers Peers // nil: none can be reached
	env   *Env
}

// NewRemote returns the Remote of e's machine.
func NewRemote(e *Env, peers Peers) *Remote { return &Remote{peers, e} }

// Peer is the clusterd of another machine.
func (r *Remote) Peer(p *status.Snapshot, m registry.MachineID) (*api.Client, error) {
	info := p.Machine(m)
	switch {
	case r.Peers == nil:
		return nil, api.Refused("machine %s can't be asked: this clusterd has no certificate", p.CalledUniquely(m))
	case info.Record.GetApi() == "":
		return nil, api.NoAnswer("machine %s can't be asked: its address is not known", p.CalledUniquely(m))
	}
	return r.Peers.Client(m, info.Record.GetApi())
}

// Ask calls ask with the Local of a machine, this one or another. Its error names the machine.
func (r *Remote) Ask(p *status.Snapshot, m registry.MachineID, ask func(Local) (exit int, err error)) (exit int, err error) {
	from := r.env.Local
	if m != r.env.Machine || from == nil {
		client, err := r.Peer(p, m)
		if err != nil {
			return 0, MachineError(p, m, err)
		}
		from = peerLocal{client}
	}
	exit, err = ask(from)
	return exit, MachineError(p, m, err)
}

// MachineError adds the machine to an error, and its state unless it is alive. Nil stays nil.
func MachineError(p *status.Snapshot, m registry.MachineID, err error) error {
	if err == nil {
		return nil
	}
	info := p.Machine(m)
	if info.State == api.StateAlive {
		return fmt.Errorf("machine %s: %w", p.CalledUniquely(m), err)
	}
	return fmt.Errorf("machine %s, which is %s: %w", p.CalledUniquely(m), info.State, err)
}

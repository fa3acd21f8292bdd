package address

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	sockets "github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Template is the unit whose instances hold addresses.
const Template unit.Name = "nsrun-address@.service"

// templateText has no setting that needs a mount namespace, or a long filter of system calls: they
// lengthen the time for which a moving address is nowhere.
const templateText = `# Written by clusterd; changes here are lost.
[Unit]
Description=Floating address %%I
DefaultDependencies=no
After=network.target clusterd-ingress.service
Conflicts=shutdown.target
Before=shutdown.target
StopWhenUnneeded=yes
StartLimitIntervalSec=0
CollectMode=inactive-or-failed

[Service]
Type=notify
Slice=system.slice
ExecStart=%[1]s hold --shed=%[2]s --shed-path=%[3]s --fenced=%[4]s %%I
ExecStopPost=%[1]s release %%I
Restart=always
TimeoutStopSec=40
OOMScoreAdjust=-900
Environment=GOMAXPROCS=1 %[5]s=%[6]s
CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW
NoNewPrivileges=yes
RestrictAddressFamilies=AF_UNIX AF_NETLINK AF_PACKET
`

// Hook gives services their floating addresses.
type Hook struct {
	hook.Nop
	file string // of the Template
	text []byte
	list func() (lasting, floats []own.Address, err error)
	kill func(context.Context) error // ends all holders

	assigner assigner

	mu    sync.Mutex
	given map[unit.Name][]claim // by the files on this machine
}

// New makes the hook. systemd reads units in unitDir; nsrun is that program's path; and the file
// fenced exists once fenced units must end.
func New(unitDir, nsrun, fenced string, cutOff own.CutOffFile) *Hook {
	program := filepath.Join(filepath.Dir(nsrun), "nsrun-network")
	return &Hook{
		file: filepath.Join(unitDir, string(Template)), list: own.List, kill: killHolders, given: map[unit.Name][]claim{},
		text: fmt.Appendf(nil, templateText, program, sockets.ControlSocket, api.PathPrefix+rpc.At(ingress.ShedCall, "").Path,
			fenced, own.CutOffVariable, cutOff),

		assigner: assigner{claims: map[netip.Addr]claim{}},
	}
}

func claimsOf(u hook.Unit) []claim {
	if u.File == nil || u.Name.Type() != "service" || !unit.MayHaveAddress(u.Source) {
		return nil
	}
	options, _ := u.File.Options(u.Name) // the engine places no unit whose options are wrong
	var all []claim
	for _, address := range options.Addresses() {
		all = append(all, claim{u.Name, address, options.AddressProvider()})
	}
	return all
}

// holder is the instance of the Template that holds the address. Its %I is ADDRESS/LENGTH[/LINK].
func (c claim) holder() unit.Name {
	instance := strings.Replace(c.address.String(), "/", "-", 1)
	if c.Link != "" {
		instance += "-" + c.Link
	}
	return Template.InstanceOf(instance)
}

// Needs has a service start after the holders of its addresses.
func (h *Hook) Needs(u hook.Unit) (n hook.Needs) {
	all := claimsOf(u)
	if len(all) == 0 {
		return n
	}
	n.Steps = []hook.Step{{Name: "find the network of " + string(u.Name), When: hook.Precondition, Reason: "it has a floating address"}}
	n.DropIn = []byte("[Unit]\n")
	for _, c := range all {
		n.DropIn = fmt.Appendf(n.DropIn, "Requires=%[1]s\nAfter=%[1]s\n", c.holder())
	}
	n.DropIn = append(n.DropIn, "[Service]\n"...)
	return n
}

// Do fails if the machine has no link for an address. The step is tried again, until the link is
// back or the machine's record lacks the network, which moves the unit.
func (h *Hook) Do(_ context.Context, _ hook.Step, u hook.Unit) error {
	lasting, _, err := h.list()
	for _, c := range claimsOf(u) {
		if err == nil {
			_, err = own.LinkFor(c.address, c.Link, lasting)
		}
	}
	return err
}

// Notify writes the Template when a unit needs it, and waits for the addresses that a unit gives up:
// the engine hands them on when it sees the unit gone, or with another file.
func (h *Hook) Notify(ctx context.Context, e hook.Event, u hook.Unit) error {
	if e != hook.Writing && e != hook.Gone {
		return nil
	}
	var next []claim
	if e == hook.Writing {
		next = claimsOf(u)
	}
	if err := h.awaitRemoval(ctx, u.Name, next); err != nil {
		return err
	}
	h.note(u.Name, next)
	if len(next) == 0 {
		return nil
	}
	if has, _ := os.ReadFile(h.file); bytes.Equal(has, h.text) { // one that can't be read is written again
		return nil
	}
	if err := atomicfile.WritePublic(h.file, h.text); err != nil {
		return fmt.Errorf("write %s, which holds the addresses of %s: %w", Template, u.Name, err)
	}
	return nil
}

func (h *Hook) note(name unit.Name, all []claim) {
	h.assigner.set(name, all)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.given[name] = all; len(all) == 0 {
		delete(h.given, name)
	}
}

// givenUp returns the addresses that no unit here has once this one has only next.
func (h *Hook) givenUp(name unit.Name, next []claim) []claim {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.given[name]), func(c claim) bool {
		sameHolder := func(other claim) bool { return other.holder() == c.holder() }
		for other, all := range h.given {
			if other != name && slices.ContainsFunc(all, sameHolder) {
				return true
			}
		}
		return slices.ContainsFunc(next, sameHolder)
	})
}

// removalMax is longer than systemd gives a holder to stop.
const removalMax = 45 * time.Second

func (h *Hook) awaitRemoval(ctx context.Context, name unit.Name, next []claim) error {
	began := time.Now()
	for _, c := range h.givenUp(name, next) {
		for {
			held, err := h.holds(c.address.Addr())
			if err != nil {
				return err
			}
			if !held {
				break
			}
			if time.Since(began) > removalMax {
				return fmt.Errorf("give up %s: the machine still has it; see systemctl status 'nsrun-address@*'", c.address.Addr())
			}
			if !backoff.Sleep(ctx, 5*time.Millisecond) {
				return ctx.Err()
			}
		}
	}
	return nil
}

func (h *Hook) holds(ip netip.Addr) (bool, error) {
	_, floats, err := h.list()
	return slices.ContainsFunc(floats, func(a own.Address) bool { return a.Prefix.Addr() == ip }), err
}

// Adopt notes the addresses of the units that an earlier clusterd has written.
func (h *Hook) Adopt(units iter.Seq[hook.Unit]) {
	for u := range units {
		h.note(u.Name, claimsOf(u))
	}
}

// ReportFirst does nothing: the hook has no records.
func (h *Hook) ReportFirst(context.Context) {}

// ReportAgain does nothing either.
func (h *Hook) ReportAgain() {}

package keyring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
)

const (
	turnPause  = time.Second      // of a machine that waits for its turn
	retryPause = 2 * time.Second  // after an error
	pollPause  = 15 * time.Second // between reports during a rotation, if its record is not seen to change
	answerMax  = 30 * time.Second // of one control machine, which may be restarting its role
)

// Follower keeps this machine's keys as the cluster orders. Outside a rotation it does nothing.
type Follower struct {
	Certificates *identity.Certificates
	// InForce returns the keys that this machine works with, given those on its disk.
	InForce func(onDisk pki.Holding) pki.Holding
	// Use puts the keys on the disk into force, or begins to: Wake says when that is done.
	Use func(context.Context, pki.Ring) error
	// NeedsOther reports whether data on this machine is still sealed with the ring's other keys; nil: never.
	NeedsOther func() bool
	Log        *slog.Logger

	isUnderWay atomic.Bool
	wake       chan struct{}
}

// Prepare must be called before any other method.
func (f *Follower) Prepare() { f.wake = make(chan struct{}, 1) }

// Wake makes the follower report soon, if a rotation is under way.
func (f *Follower) Wake() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// Watch wakes the follower for each change of the rotation's record. Call it before the copy runs.
func (f *Follower) Watch(copied *registry.Cache) {
	var seen registry.Revision
	copied.Subscribe(func(registry.Changes) {
		record, isUnderWay := copied.Get(registry.RotationKey)
		if f.isUnderWay.Swap(isUnderWay) != isUnderWay || record.Modified != seen {
			seen = record.Modified
			f.Wake()
		}
	})
}

// Run follows rotations until ctx ends.
func (f *Follower) Run(ctx context.Context) {
	logged := ""
	for {
		pause, err := f.follow(ctx)
		if err != nil {
			pause = retryPause
		}
		if err != nil && ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			f.Log.Warn("this machine's keys are not replaced yet", "error", err)
		}
		var again <-chan time.Time
		if pause != never {
			again = time.After(pause)
		}
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		case <-again:
		}
	}
}

// never is the pause that only Wake ends.
const never time.Duration = -1

// follow takes one step, and returns the pause before the next.
func (f *Follower) follow(ctx context.Context) (time.Duration, error) {
	dir := f.Certificates.Self.PKI
	if !f.isUnderWay.Load() && !dir.Has(pki.RingFile) {
		return never, nil
	}
	ring, err := dir.Ring()
	if err != nil {
		return 0, err
	}
	report := accesscalls.RotationReport{InForce: f.certain(ring), Made: ring.Other.Pin(),
		MadeFor: accesscalls.RotationID(ring.MadeFor)}
	order, err := ask(ctx, f, ring, accesscalls.RotationReportCall, report)
	switch {
	case err != nil:
		return 0, fmt.Errorf("report this machine's keys: %w", err)
	case order.Make:
		return 0, f.make(ctx, ring, order.Rotation)
	case order.IsMet(report.InForce) && report.InForce == ring.Holding() && fits(ring, ring.Other):
		return pollPause, nil
	case order.Wait, order.Other == "" && f.NeedsOther != nil && f.NeedsOther():
		return turnPause, nil
	}
	next, err := f.gather(ctx, ring, order)
	if err != nil {
		return 0, err
	}
	if err := f.Certificates.SetRing(next); err != nil {
		return 0, err
	}
	if err := f.Use(ctx, next); err != nil {
		return 0, err
	}
	if next.Holding() == ring.Holding() || f.InForce(next.Holding()) != next.Holding() {
		return pollPause, nil // until the role has restarted, or has changed
	}
	return 0, nil
}

// certain returns the keys that are in force. It names no active ones while those are about to change:
// an undo would take the machine for one that has never used the new keys.
func (f *Follower) certain(ring pki.Ring) pki.Holding {
	held := f.InForce(ring.Holding())
	if held.Active != ring.Active.Pin() || !isLoaded(f.Certificates.Self.Credentials, ring) {
		held.Active = ""
	}
	return held
}

// isLoaded reports whether connections are made with a ring. A write that has failed half way, as on a
// full disk, leaves the ring on the disk and the credentials as they were.
func isLoaded(own *pki.Credentials, ring pki.Ring) bool {
	other, err := pki.ParseCertificate(ring.Other.Certificate)
	trustsOther := err != nil || own.Trusts(other) // the zero set has no certificate
	return trustsOther && pki.Pin(own.Authority()) == ring.Active.Pin()
}

// make makes the new keys, which this machine hands out before it accepts them itself.
func (f *Follower) make(ctx context.Context, ring pki.Ring, rotation accesscalls.RotationID) (err error) {
	if ring.MadeFor == int64(rotation) {
		return errors.New("the control machine has not recorded the new keys")
	}
	ring.MadeFor = int64(rotation)
	ring.Other, err = f.Certificates.Self.NewKeySet(time.Now())
	if err != nil {
		return err
	}
	return cmp.Or(ctx.Err(), f.Certificates.SetRing(ring))
}

// gather returns the ring that is ordered, with the sets that this machine has and those that it fetches.
func (f *Follower) gather(
	ctx context.Context, ring pki.Ring, order accesscalls.RotationOrder,
) (next pki.Ring, err error) {
	next.Active, err = f.set(ctx, ring, order, order.Active)
	if err != nil {
		return next, err
	}
	if order.Other != "" {
		next.Other, err = f.set(ctx, ring, order, order.Other)
	}
	return next, err
}

func (f *Follower) set(
	ctx context.Context, ring pki.Ring, order accesscalls.RotationOrder, pin string,
) (pki.KeySet, error) {
	held, isHeld := ring.Set(pin)
	if isHeld && (fits(ring, held) || order.Rotation == 0) {
		return held, nil
	}
	csr, err := f.Certificates.SigningRequest()
	if err != nil {
		return held, err
	}
	got, err := ask(ctx, f, ring, accesscalls.FetchKeysCall, accesscalls.KeyRequest{Pin: pin, CSR: csr})
	if err != nil {
		return held, fmt.Errorf("fetch the cluster's keys: %w", err)
	}
	if got.Pin() != pin {
		return held, errors.New("fetch the cluster's keys: the control machine has sent other keys than were asked for")
	}
	return got, nil
}

// fits reports whether a set is for the role that the machine has now: it may have been promoted or
// demoted since it got the set. The zero set fits.
func fits(ring pki.Ring, set pki.KeySet) bool {
	return set.Pin() == "" || set.HasKeys() == ring.Active.HasKeys() && roleIn(set) == roleIn(ring.Active)
}

func roleIn(set pki.KeySet) pki.Role {
	cert, err := pki.ParseCertificate(set.Certificate)
	if err != nil {
		return ""
	}
	id, _ := pki.IdentityOf(cert) // without one, it has no role
	return id.Role
}

// ask makes a call to one control machine after the other: not all may have the new keys yet. A machine
// that was off while the others dropped the old keys is only admitted with its unused certificate.
func ask[In, Out any](
	ctx context.Context, f *Follower, ring pki.Ring, call rpc.Call[In, Out], in In,
) (out Out, _ error) {
	self := f.Certificates.Self
	apis, err := f.Certificates.ControlAPIs()
	if err != nil {
		return out, err
	}
	rand.Shuffle(len(apis), func(i, j int) { apis[i], apis[j] = apis[j], apis[i] })
	all := []*pki.Credentials{self.Credentials}
	key, _ := self.PKI.Read(pki.MachineKey) // without it, there are no second credentials
	if unused, err := pki.NewCredentials(ring.TrustPEM(), ring.Other.Certificate, key); err == nil {
		all = append(all, unused)
	}
	var first error
	for _, credentials := range all {
		for _, address := range apis {
			if out, err = askOne(ctx, address, credentials, call, in); err == nil {
				return out, nil
			}
			first = cmp.Or(first, err)
		}
	}
	return out, first
}

func askOne[In, Out any](
	ctx context.Context, address string, credentials *pki.Credentials, call rpc.Call[In, Out], in In,
) (out Out, _ error) {
	client, err := api.Dial("https://"+address, credentials.ClientTLS(pki.Control))
	if err != nil {
		return out, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	return rpc.Do(ctx, client, call, in)
}

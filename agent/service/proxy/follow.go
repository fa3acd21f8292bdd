package proxy

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// savedSkipsMax is how many older tables the saved one outranks. It may be of a cluster that
	// the machine has left, whose revisions mean nothing.
	savedSkipsMax = 40
	reportWait    = 20 * time.Second
)

var errRestored = errors.New("the cluster store was restored, and its table may lack access rules")

var errOlderTable = errors.New("a control machine sent an older table than this machine has")

// Follow serves the saved table, and then those from the relay, until ctx ends.
func (p *Proxy) Follow(ctx context.Context) {
	var saving sync.WaitGroup
	defer saving.Wait()
	saving.Go(func() { p.saveTables(ctx) })
	if err := p.load(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.Log.Warn("saved routes ignored", "reason", err)
	}
	f := follower{p: p, asked: sync.OnceFunc(func() { close(p.asked) })}
	for {
		err := f.follow(ctx)
		if errors.Is(err, errRestored) || api.ProblemOf(err).Status == http.StatusConflict {
			err = f.reportAndFollow(ctx)
		}
		f.asked()
		p.lostAt.CompareAndSwap(nil, new(time.Now()))
		if ctx.Err() == nil && !f.warned {
			p.Log.Warn("serving the last known routes", "reason", err)
			f.warned = true
		}
		pause := p.limits.refollow
		if !errors.Is(err, errOlderTable) { // savedSkipsMax counts whole pauses
			pause = backoff.Jitter(pause)
		}
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

// Asked is closed when Follow has a current table, or has failed to get one.
func (p *Proxy) Asked() <-chan struct{} { return p.asked }

type follower struct {
	p          *Proxy
	asked      func()
	received   bool // the table that is held came from the relay
	skips      int
	warned     bool
	reportedTo uint64 // the epoch whose registry has the last report of access rules
}

// follow makes one call. It hangs up on an older table, so that another control machine may answer.
func (f *follower) follow(ctx context.Context) error {
	p := f.p
	for table, err := range rpc.Lines(ctx, p.Relay, ingress.FollowCall, api.None{}, "follow the routes") {
		if err != nil {
			return err
		}
		held := p.routing.Load().table
		if held != nil && table.OlderThan(held) && (f.received || f.skips < savedSkipsMax) {
			f.skips++
			return errOlderTable
		}
		if f.owesReport(held, &table) {
			return errRestored
		}
		if p.update(&table) || !f.received { // the first table also replaces a file in an earlier form
			p.markUnsaved()
		}
		if p.lostAt.Swap(nil) != nil {
			p.Log.Info("following the routes", "revision", table.Revision, "hosts", len(table.Hosts))
		}
		f.received, f.warned = true, false
		f.asked()
	}
	return errors.New("the control machine ended the call")
}

// owesReport reports whether next is of a restored registry that doesn't know the access rules of held.
func (f *follower) owesReport(held, next *ingress.Table) bool {
	isRestored := held != nil && next.GuardEpoch > held.GuardEpoch
	return isRestored && next.GuardEpoch != f.reportedTo && len(held.AccessRuleReport().Hosts) > 0
}

func (f *follower) reportAndFollow(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, reportWait)
	defer cancel()
	receipt, err := rpc.Do(bounded, f.p.Relay, ingress.ReportAccessRulesCall, f.p.routing.Load().table.AccessRuleReport())
	if err != nil {
		return err
	}
	f.reportedTo = receipt.Epoch
	return f.follow(ctx)
}

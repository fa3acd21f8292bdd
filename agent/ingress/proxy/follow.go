package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/atomicfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/backoff"
	"github.com/clusterd/clusterd/registry/ingress"
)

const (
	tableFile = "table.json"
	// savedSkipsMax is how many older tables the saved one outranks. It may be of a cluster that
	// the machine has left, whose revisions mean nothing.
	savedSkipsMax = 40
)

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
	p        *Proxy
	asked    func()
	received bool // the table that is held came from the relay
	skips    int
	warned   bool
}

// follow makes one call. It hangs up on an older table, so that another control machine may answer.
func (f *follower) follow(ctx context.Context) error {
	p := f.p
	for table, err := range ingress.FollowCall.Lines(ctx, p.Relay, api.None{}, "follow the routes") {
		if err != nil {
			return err
		}
		if held := p.routing.Load().table; held != nil && table.OlderThan(held) && (f.received || f.skips < savedSkipsMax) {
			f.skips++
			return errOlderTable
		}
		if p.update(&table) {
			select {
			case p.unsaved <- struct{}{}:
			default:
			}
		}
		if p.lostAt.Swap(nil) != nil {
			p.Log.Info("following the routes", "revision", table.Revision, "hosts", len(table.Hosts))
		}
		f.received, f.warned = true, false
		f.asked()
	}
	return errors.New("the control machine ended the call")
}

func (p *Proxy) load() error {
	text, err := os.ReadFile(filepath.Join(p.StateDir, tableFile))
	if err != nil {
		return err
	}
	var table ingress.Table
	if err := json.Unmarshal(text, &table); err != nil {
		return err
	}
	p.update(&table)
	return nil
}

// saveTables writes the newest table, at most once a second and once more at the end. It retries a
// write that fails.
func (p *Proxy) saveTables(ctx context.Context) {
	var failed error
	for ctx.Err() == nil || len(p.unsaved) > 0 {
		if failed == nil || len(p.unsaved) > 0 {
			select {
			case <-p.unsaved:
			case <-ctx.Done():
				continue
			}
		}
		err := p.save()
		if err != nil && failed == nil {
			p.Log.Warn("routes not saved", "reason", err)
		}
		failed = err
		backoff.Sleep(ctx, time.Second)
	}
}

func (p *Proxy) save() error {
	if p.isRetired.Load() { // the file is the successor's
		return nil
	}
	text, err := json.Marshal(p.routing.Load().table)
	if err != nil {
		return err
	}
	return atomicfile.WriteSync(p.StateDir, filepath.Join(p.StateDir, tableFile), text)
}

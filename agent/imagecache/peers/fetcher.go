package peers

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/retention"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// checkEvery is how often kept images are looked for, and the disk is tended.
	checkEvery = time.Minute
	// A failed pull is tried again after retryMin, and then at doubling intervals up to checkEvery.
	retryMin = 2 * time.Second
	pullsMax = 2
	// newFor is how long after its push somebody is likely to wait for an image.
	newFor = 2 * time.Minute
)

// fetcher carries out this machine's orders. Only run uses its fields.
type fetcher struct {
	*Exchange
	store  registry.Store
	own    *registry.Cache // the orders and reports
	jobs   map[string]*job
	held   map[string]string // what the tool was told last; nil: nothing yet
	remove []string          // images whose orders were withdrawn
	done   chan result
}

// job is the state of one order.
type job struct {
	order   *registry.ImageOrder
	pulling context.CancelFunc // nil: no pull is under way
	pulled  bool               // its tag was looked up for this order
	standby bool               // any copy will do, as for the unit that would start here
	problem string
	retryAt time.Time
	pause   time.Duration
}

type result struct {
	job *job
	err error
}

// Follow returns the loop that keeps images. It must be called before cluster runs, which has the
// records below registry.ClusterPrefix. The machine's orders are watched only once the cluster has had an image.
func (x *Exchange) Follow(cluster *registry.Cache, store registry.Store) func(context.Context) {
	used := make(chan struct{}, 1)
	cluster.Subscribe(func(news registry.Changes) {
		if slices.ContainsFunc(news.Events, func(e registry.Event) bool { return e.Key == registry.ImagesInUseKey }) {
			hook.Signal(used)
		}
	})
	return func(ctx context.Context) {
		var tending sync.WaitGroup
		defer tending.Wait()
		tending.Go(func() { // beside the image host, for which it may wait
			for backoff.Sleep(ctx, checkEvery) {
				x.reclaimer.Tend(ctx)
			}
		})
		for {
			select {
			case <-ctx.Done():
				return
			case <-used:
				k := &fetcher{Exchange: x, store: store, jobs: map[string]*job{}, done: make(chan result)}
				k.own = registry.NewCache(store, []registry.Range{registry.Prefix(registry.ImagesOf(x.Machine))}, x.Log)
				k.run(ctx)
			}
		}
	}
}

// run returns when ctx ends, or the registry was restored.
func (k *fetcher) run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	workers.Go(func() {
		defer cancel()
		_ = k.own.Run(ctx) // after a restore, the cluster's records are read again, and so are these
	})
	check := time.NewTicker(checkEvery)
	defer check.Stop()
	for {
		changed := k.own.Changed()
		var again <-chan time.Time
		if view := k.own.View(); view.Revision() > 0 && !k.pass(ctx, view, &workers) {
			again = time.After(retryMin)
		}
		select {
		case <-ctx.Done():
			return
		case r := <-k.done:
			r.job.finish(r.err)
		case <-check.C:
		case <-changed:
		case <-again:
		}
	}
}

func (j *job) finish(err error) {
	j.pulling()
	if j.pulling, j.pulled, j.problem = nil, err == nil, ""; err != nil {
		j.problem = err.Error()
	}
	j.pause = backoff.Double(j.pause, retryMin, checkEvery)
	j.retryAt = time.Now().Add(j.pause)
}

// pullLimit is how many pulls may run, with the job's own. One more is allowed for a new image, since
// the older ones can take minutes, as after a join.
func (j *job) pullLimit() int {
	if time.Since(time.UnixMilli(j.order.AddedUnixMs)) < newFor {
		return pullsMax + 1
	}
	return pullsMax
}

// pass pulls what is missing, holds what is here, and reports that. It returns whether all is done.
func (k *fetcher) pass(ctx context.Context, view registry.View, workers *sync.WaitGroup) (settled bool) {
	k.readOrders(view)
	held, reports, pulls := map[string]string{}, map[string]*registry.ImageReport{}, 0
	var missing []*job
	for _, id := range slices.Sorted(maps.Keys(k.jobs)) {
		j := k.jobs[id]
		report := &registry.ImageReport{Version: registry.RecordVersion, AddedUnixMs: j.order.AddedUnixMs, Problem: j.problem}
		if img := k.find(j); img != nil {
			report.Digest, report.Bytes, report.Problem = string(k.Store.Pulled(j.order.Image)), uint64(k.Store.Bytes(img)), ""
			held[retention.HolderPrefix+id] = img.Ref
			if j.standby && report.Digest == "" { // it came from no registry
				report.Digest = string(img.Digest)
			}
		} else if j.order.NeverPull {
			report.Problem = "its unit never pulls it; load it there, or use clusterctl image push"
		} else if j.pulling != nil {
			pulls++
		} else {
			missing = append(missing, j)
		}
		reports[id] = report
	}
	slices.SortStableFunc(missing, func(a, b *job) int { return cmp.Compare(b.order.AddedUnixMs, a.order.AddedUnixMs) })
	for _, j := range missing {
		if pulls < j.pullLimit() && time.Now().After(j.retryAt) {
			pulls++
			k.beginPull(ctx, j, workers)
		}
	}
	failed := k.hold(ctx, held)
	encoded := map[string][]byte{}
	for id, report := range reports {
		if holder := retention.HolderPrefix + id; failed != nil && held[holder] != k.held[holder] { // a digest promises that the image stays
			report.Digest, report.Problem = "", failed.Error()
		}
		encoded[registry.ImageReportsOf(k.Machine)+id] = registry.Encode(report)
	}
	if failed = errors.Join(failed, k.report(ctx, view, encoded)); failed != nil && ctx.Err() == nil {
		k.Log.Debug("images not kept or not reported", "error", failed)
	}
	return failed == nil && len(missing) == 0
}

func (k *fetcher) readOrders(view registry.View) {
	had := k.jobs
	k.jobs = map[string]*job{}
	for id, rec := range registry.Under[string](view, registry.ImageOrdersOf(k.Machine)) {
		order, err := registry.Decode[registry.ImageOrder](rec)
		j := had[id]
		if err == nil && (j == nil || j.order.AddedUnixMs != order.AddedUnixMs) {
			report := registry.Lookup[registry.ImageReport](view, registry.ImageReportsOf(k.Machine)+id)
			j = &job{order: order, pulled: report.GetDigest() != "" && report.AddedUnixMs == order.AddedUnixMs}
		}
		if j != nil {
			k.jobs[id] = j
		}
	}
	for id, rec := range registry.Under[string](view, registry.StandbyImagesOf(k.Machine)) {
		if order, err := registry.Decode[registry.ImageOrder](rec); err == nil {
			k.jobs[id] = had[id]
			if had[id] == nil || had[id].order.NeverPull != order.NeverPull {
				k.jobs[id] = &job{order: order, standby: true}
			}
		}
	}
	for id, j := range had {
		if k.jobs[id] != j && j.pulling != nil {
			j.pulling()
		}
		if j.standby {
			continue // the machine may have become the holder
		}
		if ref, err := image.ParseReference(j.order.Image); k.jobs[id] == nil && err == nil && ref.Digest != "" {
			ref.Tag = ""
			k.remove = append(k.remove, ref.String())
		}
	}
}

// find returns nil while an order's image is not here, or its tag was not looked up.
func (k *fetcher) find(j *job) *image.Image {
	img, err := k.Store.Resolve(j.order.Image)
	current := j.pulled || j.standby || strings.Contains(j.order.Image, "@")
	if err != nil || !k.Store.Intact(img) || !current {
		return nil
	}
	return img
}

func (k *fetcher) beginPull(ctx context.Context, j *job, workers *sync.WaitGroup) {
	pulling, cancel := context.WithCancel(ctx)
	j.pulling = cancel
	workers.Go(func() {
		err := k.Tool(pulling, nil, nil, "pull", "--quiet", "--", j.order.Image)
		select {
		case k.done <- result{j, err}:
		case <-ctx.Done():
		}
	})
}

// hold lets nothing go for a registry that was emptied, or is another cluster's.
func (k *fetcher) hold(ctx context.Context, held map[string]string) error {
	if k.held == nil && len(held) == 0 {
		holders, _ := k.Store.Holders() // without a store there are none
		if !slices.ContainsFunc(holders, func(holder string) bool {
			return strings.HasPrefix(holder,
				retention.HolderPrefix)
		}) {
			k.held = held
		}
	}
	if k.held != nil && maps.Equal(held, k.held) && len(k.remove) == 0 {
		return nil
	}
	if err := k.checkCluster(ctx); err != nil {
		k.remove = nil
		return err
	}
	args := []string{forDaemon, "keep"}
	for holder, ref := range held {
		args = append(args, holder+"="+ref)
	}
	if err := k.Tool(ctx, nil, nil, args...); err != nil {
		return err
	}
	if k.held = held; len(k.remove) > 0 {
		if err := k.Discard(ctx, k.remove); err != nil {
			k.Log.Warn("unused images stay until the disk fills", "error", err)
		}
	}
	k.remove = nil
	return nil
}

func (k *fetcher) checkCluster(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	found, err := k.store.Range(ctx, registry.Single(registry.ClusterKey))
	if err != nil {
		return err
	}
	event := registry.Event{Deleted: true}
	if len(found.Records) > 0 {
		event = registry.Event{Record: found.Records[0]}
	}
	_, err = registry.Identity{ID: k.Cluster}.Check(event)
	return err
}

func (k *fetcher) report(ctx context.Context, view registry.View, reports map[string][]byte) error {
	var ops []registry.Op
	for key, value := range reports {
		if rec, _ := view.Get(key); !bytes.Equal(rec.Value, value) {
			ops = append(ops, registry.Op{Key: key, Value: value})
		}
	}
	for rec := range view.Range(registry.Prefix(registry.ImageReportsOf(k.Machine))) {
		if reports[rec.Key] == nil {
			ops = append(ops, registry.Op{Delete: registry.Single(rec.Key)})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	for batch := range slices.Chunk(ops, registry.OpsMin) {
		if _, err := k.store.Commit(ctx, nil, batch); err != nil {
			return err
		}
	}
	return nil
}

package replicator

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/service/replicator/protocol"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

const (
	heartbeatEvery = time.Second
	// heartbeatWait is how long a standby has for its answer. The others' answers wait for it.
	heartbeatWait = 1500 * time.Millisecond
	// restartMax is how long a dataset may have no running container before its units count as not running.
	restartMax = 10 * time.Second
	// hungHeader says in an answer for how long the standby's disk has hung.
	hungHeader = "Clusterd-Hung"
)

// beat is one dataset in a heartbeat.
type beat struct {
	Dataset string `json:"dataset"`
	Term    string `json:"term"`
	Idle    bool   `json:"idle,omitempty"`   // its units don't run
	HungMs  int64  `json:"hungMs,omitempty"` // for how long the primary's disk has hung
}

// heartbeats asks the grantors of all datasets that this machine holds for their promises, with one
// request for each machine, and publishes the resulting deadlines. It takes no dataset's lock.
type heartbeats struct {
	replicator *replicator
	links      map[string]*link // by machine
	held       map[string]*held // by dataset
	published  []fence.Grant
	failed     error
}

// link is the connection to a grantor.
type link struct {
	client  host.Client
	address atomic.Pointer[string]
	hungFor time.Duration // its disk, at its last answer
}

// held is a dataset that this machine holds.
type held struct {
	*dataset
	order    *order
	promises protocol.Lease
	ranAt    time.Time // when its units last ran, as far as that was looked at
}

// granted is what the heartbeats tell a dataset's worker.
type granted struct {
	mu      sync.Mutex
	number  uint64               // of the grant whose deadlines are published
	heardAt map[string]time.Time // by grantor
}

func (k *replicator) sendHeartbeats(ctx context.Context) {
	h := heartbeats{replicator: k, links: map[string]*link{}, published: []fence.Grant{{}}}
	defer h.closeLinks(nil)
	for {
		k.host.Yield(host.Heartbeats)
		var next <-chan time.Time
		if h.round(ctx) {
			now := time.Now()
			next = time.After(now.Truncate(heartbeatEvery).Add(heartbeatEvery).Sub(now)) // together with the datasets
		}
		select {
		case <-ctx.Done():
			return
		case <-k.ordered:
		case <-next:
		}
	}
}

// round says whether another is due without a new order.
func (h *heartbeats) round(ctx context.Context) bool {
	h.findHeld()
	beats := h.beats()
	h.closeLinks(beats)
	sent, _ := h.replicator.leases.Clock() // without a clock, all promises have ended
	machines := slices.Sorted(maps.Keys(beats))
	answers := make([][]string, len(machines))
	var asking sync.WaitGroup
	for i, id := range machines {
		asking.Go(func() { answers[i] = h.links[id].ask(ctx, beats[id]) })
	}
	asking.Wait()
	for i, id := range machines {
		for _, b := range beats[id] {
			if slices.Contains(answers[i], b.Dataset) {
				h.held[b.Dataset].notePromise(id, sent, h.links[id].hungFor)
			}
		}
	}
	if ctx.Err() == nil {
		h.publish()
	}
	return len(beats) > 0 || h.failed != nil
}

func (h *heartbeats) findHeld() {
	k, before := h.replicator, h.held
	k.mu.Lock()
	defer k.mu.Unlock()
	h.held = map[string]*held{}
	for name, d := range k.datasets {
		if o := d.next.Load(); o.GetPrimary() == k.machine {
			one := before[name]
			if one == nil {
				one = &held{promises: protocol.Lease{}}
			}
			one.dataset, one.order, h.held[name] = d, o, one
		}
	}
}

// beats returns what each grantor is to be asked, and connects to it.
func (h *heartbeats) beats() map[string][]beat {
	beats := map[string][]beat{}
	inUse := sync.OnceValue(h.volumesInUse)
	// While the registry acknowledges the machine, the leader doesn't ask whether units run.
	inTouch := len(h.held) == 0 || h.replicator.leases.Holds("")
	hungFor := h.replicator.diskWatch.hungFor()
	for _, name := range slices.Sorted(maps.Keys(h.held)) {
		d := h.held[name]
		if inTouch || hungFor > 0 || d.unitsRun(inUse()) { // the list of containers may be on the hung disk
			d.ranAt = time.Now()
		}
		b := beat{Dataset: name, Term: protocol.TermText(d.order.Term), HungMs: hungFor.Milliseconds()}
		b.Idle = time.Since(d.ranAt) > restartMax || hungFor >= registry.StallMax
		for _, id := range protocol.GrantorsToAsk(d.order.Dataset) {
			beats[id] = append(beats[id], b)
			h.connect(id, d.order.Addresses[id])
		}
	}
	return beats
}

// unitsRun is false for a frozen unit, although that keeps its container. A standby may hear
// heartbeats whose answers are lost or late, or the unit may lack the lease of another dataset.
func (d *held) unitsRun(inUse map[string]bool) bool {
	hasContainer := slices.ContainsFunc(d.order.Volumes, func(volume string) bool { return inUse[volume] })
	isFrozen := func(u unit.Name) bool { return !d.replicator.leases.Holds(u) }
	return hasContainer && !slices.ContainsFunc(d.order.users, isFrozen)
}

func (h *heartbeats) volumesInUse() map[string]bool {
	inUse := map[string]bool{}
	containers, _ := h.replicator.host.Containers() // units that can't be seen count as not running
	for _, c := range containers {
		for _, v := range c.Volumes {
			inUse[v.Name] = inUse[v.Name] || c.Live != nil
		}
	}
	return inUse
}

func (h *heartbeats) connect(machine, address string) {
	l := h.links[machine]
	if l == nil {
		l = &link{}
		l.client = h.replicator.host.Peers.Connect(h.replicator.pki, machine, func() string { return *l.address.Load() })
		h.links[machine] = l
	}
	l.address.Store(&address)
}

func (h *heartbeats) closeLinks(needed map[string][]beat) {
	for id, l := range h.links {
		if needed[id] == nil {
			l.client.CloseIdleConnections()
			delete(h.links, id)
		}
	}
}

// ask returns the datasets for which the grantor has promised. The rounds report one that doesn't answer.
func (l *link) ask(ctx context.Context, beats []beat) (promised []string) {
	ctx, cancel := context.WithTimeout(ctx, heartbeatWait)
	defer cancel()
	body, _ := json.Marshal(beats) // it has no type that fails
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "https://standby/heartbeat", bytes.NewReader(body))
	res, err := l.client.RoundTrip(req)
	if err != nil {
		return nil
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(res.Body, heartbeatMax))
	if err != nil || res.StatusCode != http.StatusOK || json.Unmarshal(answer, &promised) != nil {
		return nil
	}
	l.hungFor, _ = time.ParseDuration(res.Header.Get(hungHeader)) // a sound standby sends none
	return promised
}

// notePromise counts a standby as silent since its disk began to hang. Its promise needs no disk, and holds.
func (d *held) notePromise(grantor string, sent fence.Moment, hungFor time.Duration) {
	d.promises.Note(grantor, time.Duration(sent))
	g := &d.granted
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.heardAt == nil {
		g.heardAt = map[string]time.Time{}
	}
	g.heardAt[grantor] = time.Now().Add(-hungFor)
}

func (d *held) grantFor(u unit.Name) fence.Grant {
	until, hasGrantors := d.promises.Deadline(d.order.Dataset)
	return fence.Grant{Unit: u, Until: fence.Moment(until), None: !hasGrantors}
}

// publish lets the datasets report a grant only once their units' deadlines follow it.
func (h *heartbeats) publish() {
	var grants []fence.Grant
	for _, name := range slices.Sorted(maps.Keys(h.held)) {
		for _, u := range h.held[name].order.users {
			grants = append(grants, h.held[name].grantFor(u))
		}
	}
	var err error
	if !slices.Equal(grants, h.published) {
		err = h.replicator.leases.Publish(grants)
	}
	if err != nil && h.failed == nil {
		h.replicator.log.Warn("promises of standbys not used", "error", err)
	}
	if h.failed = err; err != nil {
		return
	}
	h.published = grants
	for _, d := range h.held {
		if d.granted.setNumber(d.order.PrimaryGrant().GetNumber()) {
			hook.Signal(d.wake)
		}
	}
}

func (g *granted) setNumber(number uint64) (changed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	changed, g.number = g.number != number, number
	return changed
}

func (g *granted) publishedNumber() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.number
}

// silence is for how long a machine has answered no heartbeat; 0 if it never has.
func (g *granted) silence(grantor string) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if at, was := g.heardAt[grantor]; was {
		return time.Since(at)
	}
	return 0
}

// hasLease says that no other machine can have become the primary yet.
func (d *dataset) hasLease() bool {
	if users := d.next.Load().users; len(users) > 0 {
		return d.replicator.leases.Holds(users[0])
	}
	return d.replicator.leases.Holds("")
}

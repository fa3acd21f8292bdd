package names

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// namesMax bounds how many names one call may ask for, and nameMax how long each is.
const (
	namesMax = 10_000
	nameMax  = 255
	// onMachineMax bounds how many names of one machine's units are reported.
	onMachineMax = 50
	// updateInterval is the shortest time between two updates to a follower, for a unit that
	// changes all the time.
	updateInterval = 100 * time.Millisecond
	// followerWait is how long a new follower waits for the registry.
	followerWait = 500 * time.Millisecond
)

type handlers struct {
	*control.Env
	directory *Directory
}

// Routes are the calls for names.
func Routes(e *control.Env, d *Directory) []handler.Route {
	return []handler.Route{handler.Stream(rpc.Of(api.NamesCall), handlers{e, d}.names)}
}

// names answers where names lead.
func (h handlers) names(r *handler.Request, request api.NamesRequest) error {
	lists := len(request.Names) == 0 || request.Machine != ""
	switch {
	case len(request.Names) > namesMax:
		return api.BadRequest("names: %d are too many for one call; ask for up to %d", len(request.Names), namesMax)
	case slices.ContainsFunc(request.Names, func(n string) bool { return len(n) > nameMax || n == "" }):
		return api.BadRequest("names: a name has 1 to %d characters", nameMax)
	case request.Follow && len(request.Names) == 0 && request.Machine == "":
		return api.BadRequest("follow names: none is given")
	case lists && r.Caller.IsMachine():
		return api.Refused("list names: a machine may only ask for names that it knows: clusterctl names NAME")
	}
	p, err := h.snapshot(r.Context(), request.Follow)
	if err != nil {
		return err
	}
	switch {
	case request.Machine != "":
		request.Names = h.directory.namesOfUnits(unitstatus.Of(p).On(request.Machine))
	case len(request.Names) == 0:
		request.Names = append(netstatus.NamesOf(p).List(), h.directory.declaredNames()...)
		slices.Sort(request.Names)
		request.Names = slices.Compact(request.Names)
	}
	h.bindNearby(r, request.Names)
	f := newFollower()
	h.directory.follow(f, request.Names, h.Cached)
	defer h.directory.leave(f)
	if request.Follow {
		return h.stream(r, f)
	}
	out := r.Open()
	_, err = out.Write(slices.Concat(h.directory.changedLines(f, h.Cached)...))
	if p.Stale > 0 {
		err = api.NoAnswer("the cluster store does not answer; this is the state of %v ago", p.Stale.Round(time.Second/10))
	}
	out.End(0, err)
	return nil
}

// snapshot is Recent. Without a quorum that takes longer than a name server waits, so a follower gets
// the copy as it is, and its changes later.
func (h handlers) snapshot(ctx context.Context, follows bool) (*status.Snapshot, error) {
	if !follows || h.Cached().View.Revision() == 0 {
		return h.Recent(ctx)
	}
	brief, cancel := context.WithTimeout(ctx, followerWait)
	defer cancel()
	if p, err := h.Fresh(brief); err == nil {
		return p, nil
	}
	return h.Cached(), ctx.Err()
}

// bindNearby makes [api.NearbyName] mean the caller's machine, so that none gets the list of another.
func (h handlers) bindNearby(r *handler.Request, names []string) {
	m := h.Machine // its own name server has no identity
	if r.Caller.IsMachine() {
		m = registry.MachineID(r.Caller.ID.Name)
	}
	for i, name := range names {
		if strings.HasPrefix(strings.ToLower(name), api.NearbyName) {
			names[i] = nearbyKey(m)
		}
	}
}

// stream sends f's names and then their changes. There is no feed.Loop, which dismisses followers
// when the registry does not answer: names must still resolve then.
func (h handlers) stream(r *handler.Request, f *follower) error {
	return r.Follow(func(ctx context.Context, out io.Writer) error {
		var sent time.Time
		news := func() ([][]byte, error) {
			backoff.Sleep(ctx, time.Until(sent.Add(updateInterval)))
			lines := h.directory.changedLines(f, h.Cached)
			if len(lines) > 0 {
				sent = time.Now()
			}
			return lines, nil
		}
		f.wake.Raise()
		err := feed.Stream(ctx, out, api.WatchBeat, f.wake, news, func() { h.directory.checkMachines(h.Cached) })
		return cmp.Or(err, handler.LostRights(ctx))
	})
}

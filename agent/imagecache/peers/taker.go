package peers

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/neighbour"
	"github.com/clusterd/clusterd/agent/image/parcel"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// sourcesWait is how long a pull waits for a control machine before it goes on alone.
	sourcesWait = 3 * time.Second
	// sourcesMax is how long it asks again if it has no other way to the image.
	sourcesMax = time.Minute
	// answerMax is how long a neighbour may take to answer, and stallMax to send stallBytes.
	answerMax, stallMax, stallBytes = holdMax + 6*time.Second, 15 * time.Second, 64 << 10
	// comingWait is how long a machine that also needs the image may take to begin its own pull.
	comingWait = 3 * time.Second
	// distanceMax is more than the depth of any tree. Machines that wait for each other reach it.
	distanceMax = 12
)

// pull is one that is under way here.
type pull struct {
	asking   sync.Mutex // held for a request: the next one may come before a refused parcel has ended
	ref      image.Reference
	began    time.Time
	sources  api.ImageSources // those that were not tried yet
	failures []string
	distance atomic.Int32 // as in api.ImageOffer
	turn     image.Digest // see awaitTurn; guarded by Exchange.mu
	received atomic.Int64 // bytes
	progress progress     // during its turn; guarded by Exchange.mu

	unanswered time.Time // since when no control machine has named sources in time; zero: one has answered
}

// Serve answers this machine's pulls, and all who need room, until ctx ends.
func (x *Exchange) Serve(ctx context.Context, l net.Listener) error {
	routes := http.NewServeMux()
	for path, handle := range map[string]func(context.Context, http.ResponseWriter, neighbour.Request, image.Reference){
		neighbour.PullPath: x.followPull, neighbour.ParcelPath: x.passParcel,
	} {
		routes.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			var in neighbour.Request
			body, _ := io.ReadAll(r.Body) // to its end, or the server would not notice that the pull has ended
			err := json.Unmarshal(body, &in)
			ref, bad := image.ParseReference(in.Image)
			if err = cmp.Or(err, bad); err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			handle(r.Context(), w, in, ref)
		})
	}
	routes.HandleFunc("POST "+diskspace.Path, x.takeSpace)
	server := http.Server{Handler: routes, ReadHeaderTimeout: answerMax}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// followPull returns when the pull has ended.
func (x *Exchange) followPull(ctx context.Context, w http.ResponseWriter, _ neighbour.Request, ref image.Reference) {
	id, p := rand.Text(), &pull{ref: ref, began: time.Now()}
	p.distance.Store(1)
	x.mu.Lock()
	x.pulls[id] = p
	x.mu.Unlock()
	defer func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		delete(x.pulls, id)
		close(x.ended)
		x.ended = make(chan struct{})
	}()
	x.askForSources(ctx, p)
	help := neighbour.Help{Pull: id, Pushed: p.sources.Pushed, Login: p.sources.Login}
	help.Neighbours = len(p.sources.Machines) > 0
	_ = json.NewEncoder(w).Encode(help)
	_ = http.NewResponseController(w).Flush() // if the pull is gone, ctx ends
	<-ctx.Done()
}

// askForSources asks a control machine which machines have a pull's image.
func (x *Exchange) askForSources(ctx context.Context, p *pull) {
	asking, cancel := context.WithTimeout(ctx, sourcesWait)
	defer cancel()
	sources, err := x.Sources(asking, api.ImageName{Image: p.ref.String()})
	p.sources = sources
	p.failures = nil
	if err != nil {
		p.failures = []string{"no control machine names sources: " + err.Error()}
	}
	if err != nil && (asking.Err() != nil || api.ExitCode(err) == api.ExitNoAnswer) {
		p.unanswered = cmp.Or(p.unanswered, time.Now())
	} else {
		p.unanswered = time.Time{}
	}
}

// distance is that of the nearest pull of an image's repository; 0: there is none. ended is closed
// when any pull ends.
func (x *Exchange) distance(ref image.Reference) (distance int, ended <-chan struct{}) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, p := range x.pulls {
		if d := int(p.distance.Load()); p.ref.FamiliarName() == ref.FamiliarName() && (p.ref.Digest == ref.Digest || p.ref.Digest == "") {
			distance = min(cmp.Or(distance, d), d)
		}
	}
	return distance, x.ended
}

// waiting is the error of a source that will have the image, or will have a free slot.
type waiting struct {
	why      string
	distance int
}

func (w waiting) Error() string { return w.why }

// passParcel asks the first source that is left. A source gives at most one parcel for a pull.
func (x *Exchange) passParcel(ctx context.Context, w http.ResponseWriter, in neighbour.Request, ref image.Reference) {
	x.mu.Lock()
	p := x.pulls[in.Pull]
	x.mu.Unlock()
	if p == nil {
		http.Error(w, "clusterd was restarted", http.StatusNotFound)
		return
	}
	p.asking.Lock()
	defer p.asking.Unlock()
	x.endTurn(p)
	if in.Others && !p.unanswered.IsZero() && time.Since(p.unanswered) < sourcesMax { // this is the pull's last resort
		backoff.Sleep(ctx, sourcesWait/3)
		x.askForSources(ctx, p)
		http.Error(w, "asking a control machine where it is", http.StatusAccepted)
		return
	}
	if in.Others {
		p.sources.Machines, p.sources.Others = append(p.sources.Machines, p.sources.Others...), nil
	}
	if len(p.sources.Machines) == 0 {
		http.Error(w, cmp.Or(strings.Join(p.failures, "; "), "no machine within reach has it"), http.StatusNotFound)
		return
	}
	source := p.sources.Machines[0]
	name := cmp.Or(source.Hostname, source.Machine.Short())
	err := x.takeFrom(ctx, p, source, ref, func() io.Writer {
		p.distance.Store(1)
		w.Header().Set(neighbour.FromHeader, name)
		return counter{w, &p.received}
	})
	switch wait, waits := errors.AsType[waiting](err); {
	case waits:
		p.distance.Store(int32(wait.distance + 1))
		http.Error(w, "waiting for machine "+name+": "+wait.why, http.StatusAccepted)
		return
	case err != nil && len(p.failures) < 3 && !errors.Is(err, errLacks):
		p.failures = append(p.failures, fmt.Sprintf("machine %s: %v", name, err))
	}
	p.distance.Store(1)
	if p.sources.Machines = slices.Delete(p.sources.Machines, 0, 1); w.Header().Get(neighbour.FromHeader) == "" {
		http.Error(w, "asking other machines", http.StatusAccepted)
	}
}

var errLacks = errors.New("it lacks the image")

// takeFrom copies a source's parcel to what begin returns.
func (x *Exchange) takeFrom(ctx context.Context, p *pull, source api.ImageSource, ref image.Reference, begin func() io.Writer) error {
	client, err := x.Peer(source.Machine, source.API)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(answerMax, func() { cancel(errors.New("it has stopped answering")) })
	defer watchdog.Stop()
	offer, err := rpc.Do(ctx, client, calls.LocalImageOfferCall, api.ImageName{Image: ref.String()})
	switch {
	case err != nil:
		return cmp.Or(context.Cause(ctx), err)
	case source.Coming && offer.Distance > 0 && offer.Distance < distanceMax:
		return waiting{"it is getting the image", offer.Distance}
	case offer.Description == nil && offer.Distance == 0 && source.Coming && time.Since(p.began) < comingWait:
		backoff.Sleep(ctx, comingWait/30)
		return waiting{"it is getting the image", 1}
	case offer.Description == nil:
		return errLacks
	}
	var d parcel.Description
	if err := json.Unmarshal(offer.Description, &d); err != nil {
		return err
	}
	d.Digest = ref.Digest
	contents, err := d.Read(image.Here())
	if err != nil {
		return err
	}
	watchdog.Stop()
	if err := x.awaitTurn(ctx, p, ref.Digest, contents.DiffIDs); err != nil {
		return err
	}
	watchdog.Reset(answerMax)
	res, err := rpc.Open(ctx, client, calls.LocalImageParcelCall,
		api.ImageLayers{Image: ref.String(), Layers: x.lacking(contents.DiffIDs)})
	if err != nil && api.IDOf(err) == api.IDOf(errBusy()) {
		return waiting{err.Error(), 1}
	} else if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer res.Body.Close()
	copyWatched(begin(), res.Body, watchdog)
	return context.Cause(ctx)
}

// copyWatched lets the watchdog run only while it reads: the pull may wait for its disk. It ends
// at any error, and the pull judges what it has got. Unlike silence.Limit, it demands a minimum
// rate: another source is better than one that trickles.
func copyWatched(to io.Writer, from io.Reader, watchdog *time.Timer) {
	for piece := make([]byte, stallBytes); ; {
		watchdog.Reset(stallMax)
		n, err := io.ReadFull(from, piece)
		watchdog.Stop()
		if _, failed := to.Write(piece[:n]); failed != nil || err != nil {
			return
		}
	}
}

package volumes

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/run"
)

// Store is what the API needs of the volumes of the machine it runs on.
type Store interface {
	// Survey says what a copy of a volume needs, and Room what this machine has for one.
	Survey(ctx context.Context, name string) (api.VolumeSurvey, error)
	FreeSpace(ctx context.Context, name string, attributes []string) (api.VolumeRoom, error)
	// Send writes a volume to w, except for the parts that the receiver already has.
	Send(ctx context.Context, name string, read api.VolumeRead, w io.Writer) error
	// Take makes a volume of what fetch gets from another machine's Send.
	Take(ctx context.Context, name string, take api.VolumeTake,
		fetch func(context.Context, []api.VolumeFile, io.Writer) error, progress func(bytes int64)) error
	Remove(name string) error
	Forecast(names []string) volumecalls.DiskForecast
	Archiver
	Locker
}

// offers are the volumes that other machines may read, and until when they may begin.
type offers struct {
	mu   sync.Mutex
	made map[string]*offer // by the volume's name
}

type offer struct {
	to    registry.MachineID
	until time.Time
	have  []api.VolumeFile // what the reader has sent ahead
}

const offerLasts = time.Minute

// extend makes an offer, or makes it last longer.
func (o *offers) extend(name string, to registry.MachineID, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.made[name] == nil || o.made[name].to != to {
		o.made[name] = &offer{to: to}
	}
	o.made[name].until = now.Add(offerLasts)
}

// expire forgets the offers that have ended.
func (o *offers) expire(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.made, func(_ string, made *offer) bool { return now.After(made.until) })
}

// use calls f with the offer of a volume to a caller, and ends the offer if last is set.
func (o *offers) use(name string, who control.Caller, now time.Time, last bool, f func(*offer)) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	made := o.made[name]
	if made == nil || string(made.to) != who.ID.Name || now.After(made.until) {
		return api.Refused("volume %s: refused to %s: the volume was not offered to that machine; clusterctl volume move does that", name, who)
	}
	if f(made); last {
		delete(o.made, name)
	}
	return nil
}

func (h handlers) offerVolume(r *handler.Request, in api.VolumeOffer) error {
	h.offers.extend(r.PathValue("volume"), in.To, h.Now())
	time.AfterFunc(offerLasts+time.Second, func() { h.offers.expire(h.Now()) })
	return nil
}

func (h handlers) haveVolume(r *handler.Request, in api.VolumeHave) error {
	name, err := h.localVolume(r)
	if err != nil {
		return err
	}
	return h.offers.use(name, r.Caller, h.Now(), false, func(o *offer) {
		if o.have = append(o.have, in.Have...); len(in.Have) == 0 {
			o.have = nil
		}
	})
}

func (h handlers) readVolume(r *handler.Request, in api.VolumeRead) error {
	name := r.PathValue("volume")
	if h.store == nil {
		return control.RunsNothing()
	}
	if err := h.offers.use(name, r.Caller, h.Now(), true, func(o *offer) { in.Have = append(o.have, in.Have...) }); err != nil {
		return err
	}
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) { return 0, h.store.Send(ctx, name, in, out) })
}

// localVolume is the name of a volume in the path of a local endpoint.
func (h handlers) localVolume(r *handler.Request) (string, error) {
	switch name := r.PathValue("volume"); {
	case h.store == nil:
		return "", control.RunsNothing()
	case !run.IsName(name):
		return "", api.BadRequest("volume %q: that is not the name of a volume", name)
	default:
		return name, nil
	}
}

// answerSlowly sends the header at once, and the value when it is there: clients don't wait
// long for a header.
func answerSlowly[Out any](r *handler.Request, get func(context.Context) (Out, error)) error {
	return r.Stream(func(ctx context.Context, out io.Writer) (int, error) {
		value, err := get(ctx)
		if err != nil {
			return 0, err
		}
		return 0, json.NewEncoder(out).Encode(value)
	})
}

func (h handlers) surveyVolume(r *handler.Request) error {
	name, err := h.localVolume(r)
	if err != nil {
		return err
	}
	return answerSlowly(r, func(ctx context.Context) (api.VolumeSurvey, error) { return h.store.Survey(ctx, name) })
}

func (h handlers) volumeSpace(r *handler.Request, in api.VolumeRoomRequest) error {
	name, err := h.localVolume(r)
	if err != nil {
		return err
	}
	return answerSlowly(r, func(ctx context.Context) (api.VolumeRoom, error) { return h.store.FreeSpace(ctx, name, in.Attributes) })
}

// fetchVolume reads a volume from the machine that has offered it, in requests of at most bodyMax bytes.
func fetchVolume(ctx context.Context, from *api.Client, name string, have []api.VolumeFile,
	bodyMax int, w io.Writer) error {
	// An empty list discards the files that an earlier attempt has sent ahead.
	if err := rpc.Send(ctx, from, rpc.At(calls.LocalHaveVolumeCall, name), api.VolumeHave{}); err != nil {
		return err
	}
	for len(have) > 0 {
		part := fitting(have, bodyMax/16)
		if err := rpc.Send(ctx, from, rpc.At(calls.LocalHaveVolumeCall, name), api.VolumeHave{Have: part}); err != nil {
			return err
		}
		have = have[len(part):]
	}
	return calls.LocalReadVolume(ctx, from, name, api.VolumeRead{Format: transferFormat}, w)
}

// fitting returns the first files of a list, as many as fit a number of bytes in JSON, and at
// least one.
func fitting(files []api.VolumeFile, bytes int) []api.VolumeFile {
	for i, f := range files {
		text, _ := json.Marshal(f) // it has only strings and numbers
		if bytes -= len(text) + 1; bytes < 0 && i > 0 {
			return files[:i]
		}
	}
	return files
}

func (h handlers) receiveVolume(r *handler.Request, in api.VolumeTake) error {
	name, err := h.localVolume(r)
	switch {
	case err != nil:
		return err
	case h.Peers == nil:
		return control.RunsNothing()
	}
	from, err := h.Peers.Client(in.From, in.Address)
	if err != nil {
		return err
	}
	ctx, cancel := r.StreamContext()
	defer cancel()
	out := r.Open()
	var arrived atomic.Int64
	stop := reportProgress(out, &arrived)
	err = h.store.Take(ctx, name, in, func(ctx context.Context, have []api.VolumeFile, w io.Writer) error {
		return fetchVolume(ctx, from, name, have, api.BodyMax, w)
	}, func(bytes int64) { arrived.Add(bytes) })
	stop()
	if err == nil {
		r.Audit.Add("volume", name, "machine", in.From)
	} else {
		r.Audit.Skip = true
	}
	out.End(0, err)
	return nil
}

// progressBeat is how often a client hears how far a copy is.
const progressBeat = 300 * time.Millisecond

// reportProgress tells a client how many bytes have arrived, also when that has not changed,
// and a last time when stop is called.
func reportProgress(out io.Writer, arrived *atomic.Int64) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var reporting sync.WaitGroup
	reporting.Go(func() {
		for more := true; more; {
			more = backoff.Sleep(ctx, progressBeat)
			_ = json.NewEncoder(out).Encode(api.VolumeProgress{Bytes: arrived.Load(), Alive: true}) // without a reader the call ends by itself
		}
	})
	return func() { cancel(); reporting.Wait() }
}

func (h handlers) dropVolume(r *handler.Request, _ api.None) error {
	if h.store == nil {
		return control.RunsNothing()
	}
	if err := h.store.Remove(r.PathValue("volume")); err != nil {
		return api.Conflict("%v", err)
	}
	r.Audit.Add("volume", r.PathValue("volume"))
	return nil
}

func (h handlers) diskForecast(_ *handler.Request, in volumecalls.NewVolumes) (*volumecalls.DiskForecast, error) {
	if h.store == nil {
		return nil, control.RunsNothing()
	}
	return new(h.store.Forecast(in.Names)), nil
}

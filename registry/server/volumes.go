package server

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volumemove"
	"github.com/clusterd/clusterd/unit/run"
)

// LocalVolumes is what the API needs of the volumes of the machine it runs on.
type LocalVolumes interface {
	// Survey says what a copy of a volume needs, and Room what this machine has for one.
	Survey(ctx context.Context, name string) (api.VolumeSurvey, error)
	Room(ctx context.Context, name string, attributes []string) (api.VolumeRoom, error)
	// Send writes a volume to w, except for the parts that the receiver already has.
	Send(ctx context.Context, name string, read api.VolumeRead, w io.Writer) error
	// Take makes a volume of what fetch gets from another machine's Send.
	Take(ctx context.Context, name string, take api.VolumeTake, format api.VolumeFormat, fetch func(context.Context, []api.VolumeFile, io.Writer) error, progress func(bytes int64)) error
	Remove(name string) error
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
	if o.made == nil {
		o.made = map[string]*offer{}
	}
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
func (o *offers) use(name string, who Caller, now time.Time, last bool, f func(*offer)) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	made := o.made[name]
	if made == nil || string(made.to) != who.ID.Name || now.After(made.until) {
		return api.Refused("volume %s: refused to %s: it was not offered to it; clusterctl volume move does that", name, who)
	}
	if f(made); last {
		delete(o.made, name)
	}
	return nil
}

func (s *Server) offerVolume(w http.ResponseWriter, r *http.Request) error {
	in, err := read[api.VolumeOffer](r)
	if err != nil {
		return err
	}
	s.offers.extend(r.PathValue("volume"), in.To, s.Now())
	time.AfterFunc(offerLasts+time.Second, func() { s.offers.expire(s.Now()) })
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *Server) haveVolume(w http.ResponseWriter, r *http.Request) error {
	name, err := s.localVolume(r)
	if err != nil {
		return err
	}
	in, err := read[api.VolumeHave](r)
	if err != nil {
		return err
	}
	err = s.offers.use(name, callerOf(r.Context()), s.Now(), false, func(o *offer) {
		if o.have = append(o.have, in.Have...); len(in.Have) == 0 {
			o.have = nil
		}
	})
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (s *Server) readVolume(w http.ResponseWriter, r *http.Request) error {
	name := r.PathValue("volume")
	in, err := read[api.VolumeRead](r)
	switch {
	case err != nil:
		return err
	case s.Volumes == nil:
		return runsNothing()
	}
	if err := s.offers.use(name, callerOf(r.Context()), s.Now(), true, func(o *offer) { in.Have = append(o.have, in.Have...) }); err != nil {
		return err
	}
	ctx, cancel := streamContext(r)
	defer cancel()
	out := openStream(w, "application/x-tar")
	out.end(0, s.Volumes.Send(ctx, name, in, out))
	return nil
}

// localVolume is the name of a volume in the path of a local endpoint.
func (s *Server) localVolume(r *http.Request) (string, error) {
	switch name := r.PathValue("volume"); {
	case s.Volumes == nil:
		return "", runsNothing()
	case !run.IsName(name):
		return "", api.BadRequest("volume %q: that is not the name of a volume", name)
	default:
		return name, nil
	}
}

// answerSlowly sends the header at once, and the value when it is there: clients don't wait
// long for a header.
func answerSlowly[Out any](w http.ResponseWriter, r *http.Request, get func(context.Context) (Out, error)) error {
	ctx, cancel := streamContext(r)
	defer cancel()
	out := openStream(w, "application/json")
	value, err := get(ctx)
	if err == nil {
		err = json.NewEncoder(out).Encode(value)
	}
	out.end(0, err)
	return nil
}

func (s *Server) surveyVolume(w http.ResponseWriter, r *http.Request) error {
	name, err := s.localVolume(r)
	if err != nil {
		return err
	}
	return answerSlowly(w, r, func(ctx context.Context) (api.VolumeSurvey, error) { return s.Volumes.Survey(ctx, name) })
}

func (s *Server) volumeRoom(w http.ResponseWriter, r *http.Request) error {
	name, err := s.localVolume(r)
	if err != nil {
		return err
	}
	in, err := read[api.VolumeRoomRequest](r)
	if err != nil {
		return err
	}
	return answerSlowly(w, r, func(ctx context.Context) (api.VolumeRoom, error) { return s.Volumes.Room(ctx, name, in.Attributes) })
}

// agreeOnFormat finds the format in which a machine can send the volume that it has offered.
func agreeOnFormat(ctx context.Context, from *api.Client, name string) (api.VolumeFormat, error) {
	err := from.LocalHaveVolume(ctx, name, api.VolumeHave{})
	if isOlder(err) {
		return api.VolumeFormat1, nil
	}
	return api.VolumeFormat2, err
}

func isOlder(err error) bool { return err != nil && api.ProblemOf(err).ID == api.OlderClusterd }

// fetchVolume reads a volume from the machine that has offered it. A sender of the first format
// learns only of as many files as fit one request, and sends the others again.
func fetchVolume(ctx context.Context, from *api.Client, name string, format api.VolumeFormat, have []api.VolumeFile, w io.Writer) error {
	for format >= api.VolumeFormat2 && len(have) > 0 {
		part := fitting(have, api.BodyMax/16)
		if err := from.LocalHaveVolume(ctx, name, api.VolumeHave{Have: part}); err != nil {
			return err
		}
		have = have[len(part):]
	}
	return from.LocalReadVolume(ctx, name, api.VolumeRead{Have: fitting(have, api.BodyMax-1024), Format: format}, w)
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

func (s *Server) takeVolume(w http.ResponseWriter, r *http.Request) error {
	in, err := read[api.VolumeTake](r)
	if err != nil {
		return err
	}
	name, err := s.localVolume(r)
	switch {
	case err != nil:
		return err
	case s.Peers == nil:
		return runsNothing()
	}
	from, err := s.Peers.Client(in.From, in.Address)
	if err != nil {
		return err
	}
	format, err := agreeOnFormat(r.Context(), from, name)
	if err != nil {
		return err
	}
	ctx, cancel := streamContext(r)
	defer cancel()
	out := openStream(w, "application/json")
	told := reportProgress(out)
	err = s.Volumes.Take(ctx, name, in, format, func(ctx context.Context, have []api.VolumeFile, w io.Writer) error {
		return fetchVolume(ctx, from, name, format, have, w)
	}, told.add)
	told.end()
	if err == nil {
		tell(r.Context(), "volume", name, "machine", in.From)
	} else {
		tellNothing(r.Context())
	}
	out.end(0, err)
	return nil
}

// progressBeat is how often a client hears how far a copy is.
const progressBeat = 300 * time.Millisecond

// progress tells a client how much arrived, also when nothing new did.
type progress struct {
	mu    sync.Mutex
	bytes int64
	stop  chan struct{}
	done  chan struct{}
}

func reportProgress(out io.Writer) *progress {
	p := &progress{stop: make(chan struct{}), done: make(chan struct{})}
	lines := json.NewEncoder(out)
	tell := func() {
		p.mu.Lock()
		now := api.VolumeProgress{Bytes: p.bytes, Alive: true}
		p.mu.Unlock()
		_ = lines.Encode(now) // without a reader the call ends by itself
	}
	go func() {
		defer close(p.done)
		beat := time.NewTicker(progressBeat)
		defer beat.Stop()
		for {
			select {
			case <-beat.C:
				tell()
			case <-p.stop:
				tell()
				return
			}
		}
	}()
	return p
}

func (p *progress) add(bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bytes += bytes
}

func (p *progress) end() {
	close(p.stop)
	<-p.done
}

func (s *Server) dropVolume(w http.ResponseWriter, r *http.Request) error {
	if s.Volumes == nil {
		return runsNothing()
	}
	if err := s.Volumes.Remove(r.PathValue("volume")); err != nil {
		return api.Conflict("%v", err)
	}
	tell(r.Context(), "volume", r.PathValue("volume"))
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *Server) removeVolume(c *Control, w http.ResponseWriter, r *http.Request) error {
	view, err := c.freshView(r.Context())
	if err != nil {
		return err
	}
	p := c.picture(view, s.Now())
	v, err := p.FindVolume(r.PathValue("volume"), r.URL.Query().Get("machine"), "")
	if err == nil {
		err = p.Reachable(v)
	}
	if err == nil {
		err = volumemove.CheckIdle(p, v)
	}
	if err != nil {
		return err
	}
	if err := s.removeFrom(r.Context(), c, p, v); err != nil {
		return err
	}
	tell(r.Context(), "volume", v.Name, "machine", v.Machine)
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// removeFrom removes a volume from its machine, and waits until the cluster knows that.
func (s *Server) removeFrom(ctx context.Context, c *Control, p *status.Picture, v api.Volume) error {
	client, err := s.peer(p, v.Machine)
	if err != nil {
		return err
	}
	if err := client.LocalRemoveVolume(ctx, v.Name); err != nil {
		return fmt.Errorf("machine %s: %w", v.Called(), err)
	}
	c.awaitVolume(ctx, registry.VolumeKey(v.Machine, v.Name), false)
	return nil
}

// awaitVolume waits a while until a machine has reported that it has a volume, or
// that it no longer has it.
func (c *Control) awaitVolume(ctx context.Context, key string, there bool) {
	ctx, cancel := context.WithTimeout(ctx, writeWait)
	defer cancel()
	for {
		changed := c.Copy.Changed()
		if _, is := c.Copy.Get(key); is == there {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

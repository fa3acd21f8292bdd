package carry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/volumes"
	"github.com/clusterd/clusterd/agent/volume/statedir"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	retryFirst = 200 * time.Millisecond
	retryMax   = 5 * time.Second
	// silenceMax ends an attempt that gets no data, as from a machine that has lost its power.
	silenceMax = time.Minute
	// discardMax is how long the former machine is asked to delete its copy.
	discardMax = 30 * time.Minute
)

// Delivery is a directory that is about to arrive.
type Delivery struct {
	statedir.Mount
	Bytes int64
}

// Receipt says what has become of a Delivery.
type Receipt struct {
	Refusal  string   // why this machine can't take it; empty: it can
	IsShared bool     // a mount or link with files is in its place, and is taken to be the same directory
	Kept     []string // the new names of earlier data in its place
}

// Config is what the hook needs of its machine.
type Config struct {
	NotesDir string // durable
	// Ask makes [calls.CarryCall], and copies the answer to w.
	Ask func(ctx context.Context, in calls.CarryRequest, w io.Writer) error
	// Receive unpacks a tar archive. An error is worth another attempt.
	Receive func(ctx context.Context, in Delivery, archive io.Reader) (Receipt, error)
	// Inspect is that of [volumes.Store].
	Inspect func(dir string) (_ volumes.Directory, isKnown bool)
}

// Hook is made by New. It must come before the hook that reports directories.
type Hook struct {
	hook.Nop
	env hook.Env
	Config
	arrived chan calls.CarryRequest // whose former copies are to be deleted

	mu    sync.Mutex
	turns map[string]chan struct{} // by directory; full while one of its units fetches it
}

// New returns the hook.
func New(env hook.Env, c Config) *Hook {
	return &Hook{env: env, Config: c, arrived: make(chan calls.CarryRequest), turns: map[string]chan struct{}{}}
}

// Notify holds a unit's file back until its directories are here.
func (h *Hook) Notify(ctx context.Context, e hook.Event, u hook.Unit) error {
	if e != hook.Writing || !u.Carries || u.File == nil {
		return nil
	}
	defer h.env.Agent.ShowProgress(ctx, u.Name, registry.Reason{})
	pauses := backoff.Backoff{First: retryFirst, Max: retryMax}
	for {
		err := h.fetchAll(ctx, u)
		if _, isRefused := errors.AsType[*hook.Refusal](err); err == nil || isRefused {
			return err
		}
		h.showWait(ctx, u.Name, err.Error())
		if !pauses.Wait(ctx) {
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
	}
}

func (h *Hook) showWait(ctx context.Context, u unit.Name, what string) {
	h.env.Agent.ShowProgress(ctx, u, registry.Reason{Kind: registry.KindWait, Text: "waits for " + what})
}

func (h *Hook) fetchAll(ctx context.Context, u hook.Unit) error {
	reading, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	found, err := h.env.Store.Range(reading, registry.Single(registry.AssignmentKey(h.env.Machine, u.Name)))
	if err == nil && len(found.Records) == 0 {
		err = registry.ErrNotFound
	}
	var a *registry.Assignment
	if err == nil {
		a, err = registry.Decode[registry.Assignment](found.Records[0])
	}
	if err == nil && a.Target == registry.Target_GONE {
		err = errors.New("the unit is no longer to run here")
	}
	if err != nil {
		return fmt.Errorf("its assignment: %w", err)
	}
	if err := h.check(a.Carry); err != nil {
		return err
	}
	dirs := slices.Sorted(maps.Keys(a.Carry.GetUsed())) // an outer one comes first
	for _, dir := range dirs {
		in := calls.CarryRequest{Unit: u.Name, Directory: dir, From: registry.MachineID(a.Carry.Machine),
			Used: a.Carry.Used[dir]}
		if i := slices.IndexFunc(dirs, func(outer string) bool { return strings.HasPrefix(dir, outer+"/") }); i >= 0 {
			in.Within = dirs[i]
		}
		if err := h.fetch(ctx, in, u); err != nil {
			return fmt.Errorf("%s from its former machine: %w", dir, err)
		}
	}
	return nil
}

// check returns an error while the directories that are not fetched keep the unit from starting.
func (h *Hook) check(order *registry.Carry) error {
	for _, dir := range order.GetOnNetwork() {
		found, isKnown := h.Inspect(dir)
		if !isKnown {
			return fmt.Errorf("the file system of %s, which does not answer", dir)
		}
		if !found.IsOnNetwork {
			return refusal("has no network file system at " + dir + ", as the unit's former machine has; mount it, and restart the unit")
		}
	}
	if dir := order.GetFilled(); dir != "" {
		return refusal("can't take " + dir + " from the unit's former machine: it has files now, which no move copies")
	}
	if dirs := order.GetEmpty(); len(dirs) > 0 {
		return fmt.Errorf("its former machine to stop it, and to find %s empty", dirs[0])
	}
	return nil
}

func refusal(why string) error {
	return &hook.Refusal{Reason: registry.RefusalReason(registry.RuleNoData, why)}
}

// takeTurn lets one of the units that share a directory go on.
func (h *Hook) takeTurn(ctx context.Context, dir string) (done func(), err error) {
	h.mu.Lock()
	if h.turns[dir] == nil {
		h.turns[dir] = make(chan struct{}, 1)
	}
	turn := h.turns[dir]
	h.mu.Unlock()
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (h *Hook) fetch(ctx context.Context, in calls.CarryRequest, u hook.Unit) error {
	volume := in.Volume()
	done, err := h.takeTurn(ctx, in.Directory)
	if err != nil {
		return err
	}
	defer done()
	file := filepath.Join(h.NotesDir, volume)
	note := fmt.Sprintln(in.From, in.Used)
	if has, _ := os.ReadFile(file); string(has) == note { // without a note, nothing has arrived
		return nil
	}
	survey, err := h.measure(ctx, in)
	if err != nil {
		return err
	}
	var receipt Receipt
	if survey.Exists {
		h.showWait(ctx, in.Unit, "the copy of "+in.Directory+" from its former machine")
		place := statedir.Mount{Volume: volume, Private: survey.IsPrivate} // if it is that of a tied unit
		if slices.Contains(u.Expand(unit.StorageOf(u.File, u.Name).PossibleVolumes()), volume) {
			place.Private = u.File.HasDynamicUser()
		}
		receipt, err = h.transfer(ctx, in, Delivery{place, survey.Bytes})
	}
	if receipt.Refusal != "" {
		return refusal("can't take " + in.Directory + " from the unit's former machine: " + receipt.Refusal)
	}
	if err == nil {
		err = h.writeNote(file, note)
	}
	if err == nil && survey.Exists && !receipt.IsShared {
		h.env.Log.Info("directory taken along", "unit", in.Unit, "directory", in.Directory, "from", in.From)
		h.noteArrival(ctx, in, receipt)
	}
	return err
}

func (h *Hook) writeNote(file, note string) error {
	if err := os.MkdirAll(h.NotesDir, 0o700); err != nil {
		return err
	}
	return errors.Join(atomicfile.Update(file, []byte(note)), atomicfile.SyncDir(filepath.Dir(h.NotesDir)))
}

func (h *Hook) measure(ctx context.Context, in calls.CarryRequest) (survey calls.CarrySurvey, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*silenceMax) // it looks at each file
	defer cancel()
	var answer bytes.Buffer
	in.Step = calls.CarryMeasure
	if err = h.Ask(ctx, in, &answer); err == nil {
		err = json.Unmarshal(answer.Bytes(), &survey)
	}
	return survey, err
}

func (h *Hook) transfer(ctx context.Context, in calls.CarryRequest, d Delivery) (Receipt, error) {
	sending, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(silenceMax, cancel)
	defer silence.Stop()
	from, to := io.Pipe()
	sent := make(chan error, 1)
	in.Step = calls.CarrySend
	go func() {
		err := h.Ask(sending, in, watchedWriter{to, silence})
		sent <- err
		to.CloseWithError(err)
	}()
	receipt, err := h.Receive(ctx, d, from)
	select {
	case cause := <-sent:
		if err != nil && cause != nil {
			err = cause
		}
	default:
		cancel()
		from.Close()
		<-sent
	}
	return receipt, err
}

// watchedWriter puts off a timer for as long as data comes.
type watchedWriter struct {
	to      io.Writer
	silence *time.Timer
}

func (w watchedWriter) Write(p []byte) (int, error) {
	w.silence.Stop() // a slow disk is not the sender's silence
	defer w.silence.Reset(silenceMax)
	return w.to.Write(p)
}

func (h *Hook) noteArrival(ctx context.Context, in calls.CarryRequest, receipt Receipt) {
	for _, path := range receipt.Kept {
		h.env.Log.Warn("earlier data set aside", "unit", in.Unit, "directory", in.Directory, "path", path)
	}
	select {
	case h.arrived <- in:
	case <-ctx.Done(): // the former machine keeps its copy
	}
}

// Run has former machines delete their copies.
func (h *Hook) Run(ctx context.Context) {
	var discards sync.WaitGroup
	defer discards.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case in := <-h.arrived:
			discards.Go(func() { h.discard(ctx, in) })
		}
	}
}

func (h *Hook) discard(ctx context.Context, in calls.CarryRequest) {
	ctx, cancel := context.WithTimeout(ctx, discardMax)
	defer cancel()
	in.Step = calls.CarryDiscard
	var err error
	var whyKept strings.Builder
	for pauses := (backoff.Backoff{First: retryFirst, Max: retryMax}); pauses.Wait(ctx); {
		whyKept.Reset()
		err = h.Ask(ctx, in, &whyKept)
		if code := api.ExitCode(err); err == nil || code == api.ExitUnknown || code == api.ExitRefused {
			break
		}
	}
	if why := whyKept.String(); why != "" {
		h.env.Log.Info("former copy of a directory kept", "directory", in.Directory, "on", in.From, "reason", why)
	}
	if err != nil && api.ExitCode(err) != api.ExitUnknown {
		h.env.Log.Warn("former copy of a directory not deleted", "directory", in.Directory, "on", in.From, "error", err)
	}
}

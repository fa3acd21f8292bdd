package usages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

const (
	// machinesSearchedMax is the largest cluster in which all machines are asked, since a unit may
	// have run on any of them. In a larger one only the units' current machines are asked, and of
	// these at most machinesAskedMax.
	machinesSearchedMax = 100
	machinesAskedMax    = 1000
	// samplesMax is the size of an answer. Each machine that is asked gets an equal share.
	samplesMax = 100_000
	missingMax = 20 // lines about single machines

	askedAtOnce    = 64
	machineTimeout = 3 * time.Second
	totalTimeout   = 10 * time.Second
)

// Recorder has the past of the machine that the API runs on.
type Recorder interface {
	Past(monitorcalls.UsageQuery) monitorcalls.UsageHistory
}

type handlers struct {
	*control.Env
	*control.Remote
	recorder Recorder
}

// Routes are the calls for the past of units. e is what the caller sees. The recorder is nil on a
// machine without units.
func Routes(e *control.Env, remote *control.Remote, recorder Recorder) []handler.Route {
	h := handlers{e, remote, recorder}
	return []handler.Route{handler.JSON(monitorcalls.UsageHistoryCall, h.past),
		handler.JSON(monitorcalls.LocalUsageHistoryCall, h.localPast)}
}

func (h handlers) localPast(_ *handler.Request, q monitorcalls.UsageQuery) (*monitorcalls.UsageHistory, error) {
	switch {
	case h.recorder == nil:
		return nil, control.RunsNothing()
	case q.SamplesEach < 1 || q.SamplesTotal < 1:
		return nil, api.BadRequest("past usage: samplesEach and samplesTotal must be at least 1")
	}
	return new(h.recorder.Past(q)), nil
}

func parseQuery(values url.Values) (q monitorcalls.UsageQuery, err error) {
	q = monitorcalls.UsageQuery{Since: monitorcalls.UsageKept, Globs: values["name"], SamplesEach: samplesMax}
	if text := values.Get("since"); text != "" {
		if q.Since, err = time.ParseDuration(text); err != nil || q.Since <= 0 || q.Since > monitorcalls.UsageKept {
			return q, api.BadRequest("since=%s: give a duration of at most 24h, such as 1h", text)
		}
	}
	if text := values.Get("samples"); text != "" {
		if q.SamplesEach, err = strconv.Atoi(text); err != nil || q.SamplesEach < 1 {
			return q, api.BadRequest("samples=%s: give a whole number from 1", text)
		}
	}
	for _, glob := range q.Globs {
		if _, err := path.Match(glob, ""); err != nil {
			return q, api.BadRequest("name=%s: %v", glob, err)
		}
	}
	return q, nil
}

// question is what one machine is asked, and what it answers.
type question struct {
	machine api.Machine
	query   monitorcalls.UsageQuery
	answer  monitorcalls.UsageHistory
	err     error
}

func (h handlers) past(r *handler.Request, _ api.None) (*monitorcalls.UsageHistory, error) {
	q, err := parseQuery(r.URL.Query())
	if err != nil {
		return nil, err
	}
	p, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	if err := r.AwaitListTurn(); err != nil {
		return nil, err
	}
	questions, notes := plan(p, q, r.Caller.IsDeployer())
	r.EndTurn()
	ctx, cancel := context.WithTimeout(r.Context(), totalTimeout)
	defer cancel()
	slots := make(chan struct{}, askedAtOnce)
	var asking sync.WaitGroup
	for _, q := range questions {
		ask := h.asker(p, q.machine) // here, because a snapshot is not safe for concurrent use
		slots <- struct{}{}
		asking.Go(func() {
			defer func() { <-slots }()
			q.answer, q.err = ask(ctx, q.query)
		})
	}
	asking.Wait()
	past := combine(questions)
	past.Missing = append(notes, past.Missing...)
	return &past, nil
}

// plan chooses the machines to ask. Its notes say which were left out.
func plan(p *status.Snapshot, q monitorcalls.UsageQuery, deployer bool) (questions []*question, notes []string) {
	machines := p.AllMachines(map[registry.MachineID]int{})
	large := len(machines) > machinesSearchedMax
	// A deployer gets only its units, and only from their submission: a name may have been another set's.
	all, on := map[unit.Name]time.Duration{}, map[registry.MachineID]map[unit.Name]time.Duration{}
	if large || deployer {
		for u := range unitstatus.Of(p).List(q.Globs) {
			submitted := registry.FirstSubmitted(registry.Lookup[registry.Unit](p.View, registry.UnitKey(u.Name)))
			if deployer && submitted.IsZero() {
				continue
			}
			all[u.Name] = p.Now.Sub(submitted)
			for _, s := range u.States {
				if on[s.Machine] == nil {
					on[s.Machine] = map[unit.Name]time.Duration{}
				}
				on[s.Machine][u.Name] = all[u.Name]
			}
		}
	}
	for _, m := range machines {
		units := all
		if large {
			units = on[m.ID]
		}
		if deployer {
			q.Owned = units
		}
		if len(units) > 0 || !large && !deployer {
			questions = append(questions, &question{machine: m, query: q})
		}
	}
	if large {
		notes = append(notes, fmt.Sprintf("machines that the units have left are not asked in a cluster of more than %d machines", machinesSearchedMax))
	}
	if len(questions) > machinesAskedMax {
		notes = append(notes, fmt.Sprintf("only %d of the units' %d machines are asked; name fewer units", machinesAskedMax, len(questions)))
		questions = questions[:machinesAskedMax]
	}
	for _, q := range questions {
		q.query.SamplesTotal = samplesMax / len(questions)
	}
	return questions, notes
}

// asker returns the function that asks a machine.
func (h handlers) asker(
	p *status.Snapshot, m api.Machine,
) func(context.Context, monitorcalls.UsageQuery) (monitorcalls.UsageHistory, error) {
	if m.ID == h.Machine && h.recorder != nil {
		return func(_ context.Context, q monitorcalls.UsageQuery) (monitorcalls.UsageHistory, error) {
			return h.recorder.Past(q), nil
		}
	}
	client, err := h.Peer(p, m.ID)
	if m.State == api.StateDead {
		err = errors.New("it is dead")
	}
	return func(ctx context.Context, q monitorcalls.UsageQuery) (monitorcalls.UsageHistory, error) {
		if err != nil {
			return monitorcalls.UsageHistory{}, err
		}
		ctx, cancel := context.WithTimeout(ctx, machineTimeout)
		defer cancel()
		past, err := rpc.Do(ctx, client, monitorcalls.LocalUsageHistoryCall, q)
		if err != nil && ctx.Err() != nil {
			err = errors.New("no answer in time")
		}
		return past, err
	}
}

// combine makes one answer of those of the machines.
func combine(questions []*question) monitorcalls.UsageHistory {
	past := monitorcalls.UsageHistory{Series: []monitorcalls.UsageSeries{}}
	for _, q := range questions {
		if q.err != nil {
			q.answer = monitorcalls.UsageHistory{Missing: []string{q.err.Error()}}
		}
		for _, s := range q.answer.Series {
			s.MachineName = api.MachineName{Machine: q.machine.ID, Hostname: q.machine.Hostname}
			past.Series = append(past.Series, s)
		}
		for _, why := range q.answer.Missing {
			past.Missing = append(past.Missing, fmt.Sprintf("machine %s: %s", cmp.Or(q.machine.Hostname, q.machine.ID.Short()), why))
		}
	}
	slices.SortFunc(past.Series, func(a, b monitorcalls.UsageSeries) int {
		return cmp.Or(cmp.Compare(a.Unit, b.Unit), cmp.Compare(a.Hostname, b.Hostname), cmp.Compare(a.Machine, b.Machine))
	})
	if more := len(past.Missing) - missingMax; more > 0 {
		past.Missing = append(past.Missing[:missingMax], fmt.Sprintf("and %d more", more))
	}
	return past
}

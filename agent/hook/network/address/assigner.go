package address

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/network/floating"
)

const (
	commandMax = 30 * time.Second
	// A success is repeated, soon at first: the provider may get the previous machine's request late.
	repeatFirst, repeatMax = 5 * time.Second, time.Minute
	// failingMax is how long the command fails before that is reported. Providers refuse a request
	// while they carry out another.
	failingMax = 10 * time.Second
	// avoidFor is how long a failure is reported after the address has left. It lets the address
	// pass several machines on which the command hangs.
	avoidFor = 2 * time.Minute
)

// claim is an address that a unit is to have on this machine.
type claim struct {
	unit    unit.Name
	address netip.Prefix
	floating.Provider
}

// Results are the outcomes of AddressCommand= on a machine. The zero value has none.
type Results struct {
	mu        sync.Mutex
	byAddress map[netip.Addr]provider.Result
}

// AddTo adds the results to a machine's facts.
func (r *Results) AddTo(facts map[string]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := slices.SortedFunc(maps.Values(r.byAddress), func(a, b provider.Result) int { return a.Address.Compare(b.Address) })
	if text, err := json.Marshal(all); err == nil && len(all) > 0 {
		facts[provider.FactResults] = string(text)
	}
}

func (r *Results) get(ip netip.Addr) provider.Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byAddress[ip]
}

// set removes the result if next is zero.
func (r *Results) set(ip netip.Addr, next provider.Result) (changed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byAddress == nil {
		r.byAddress = map[netip.Addr]provider.Result{}
	}
	changed = r.byAddress[ip] != next
	r.byAddress[ip] = next
	if next == (provider.Result{}) {
		delete(r.byAddress, ip)
	}
	return changed
}

// assigner runs the commands that assign addresses to this machine at their provider.
type assigner struct {
	isOurs  func(context.Context, claim) bool // the machine has the address, and the registry agrees
	run     func(context.Context, claim) error
	results *Results
	changed func()
	runDir  string
	log     *slog.Logger

	recalled []netip.Addr // their failures are from an earlier clusterd

	mu     sync.Mutex
	claims map[netip.Addr]claim
	stops  map[netip.Addr]func()                        // each ends the one goroutine of an address, and waits
	start  func(do func(context.Context)) (stop func()) // nil while serve is not running
}

// serve keeps the addresses assigned until ctx ends.
func (a *assigner) serve(ctx context.Context) {
	a.mu.Lock()
	a.stops = map[netip.Addr]func(){}
	a.start = func(do func(context.Context)) func() {
		ctx, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { do(ctx) })
		return func() { cancel(); running.Wait() }
	}
	for ip := range a.claims {
		a.begin(ip)
	}
	for _, ip := range a.recalled {
		if a.stops[ip] == nil {
			a.restart(ip)
		}
	}
	a.mu.Unlock()
	<-ctx.Done()
	a.mu.Lock()
	defer a.mu.Unlock()
	for ip, stop := range a.stops {
		stop()
		a.results.set(ip, provider.Result{})
	}
	a.start, a.stops = nil, nil
}

// set replaces a unit's claims. It returns when the commands of the earlier ones have been stopped.
func (a *assigner) set(name unit.Name, next []claim) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := maps.Clone(a.claims)
	maps.DeleteFunc(a.claims, func(_ netip.Addr, c claim) bool { return c.unit == name })
	for _, c := range next {
		if c.Command != "" {
			a.claims[c.address.Addr()] = c
		}
	}
	concerned := maps.Clone(before)
	maps.Copy(concerned, a.claims)
	for ip := range concerned {
		if a.claims[ip] != before[ip] {
			a.restart(ip)
		}
	}
}

// restart needs mu.
func (a *assigner) restart(ip netip.Addr) {
	if stop := a.stops[ip]; stop != nil {
		stop()
	}
	_, claimed := a.claims[ip]
	if !claimed {
		_ = os.Remove(a.successFile(ip)) // there may have been no success
	}
	if a.start == nil { // an adopted claim keeps its recalled failure
		return
	}
	if claimed || !a.results.get(ip).Avoid {
		a.report(ip, provider.Result{})
	}
	a.begin(ip)
}

// begin starts the goroutine of an address. It needs mu.
func (a *assigner) begin(ip netip.Addr) {
	c, claimed := a.claims[ip]
	a.stops[ip] = a.start(func(ctx context.Context) {
		if claimed {
			a.keepAssigned(ctx, c)
		} else if backoff.Sleep(ctx, avoidFor) {
			a.report(ip, provider.Result{})
		}
	})
}

// successFile exists once the provider delivers an address to this machine. From then on, a failure
// is no reason to move the address, not even for the next clusterd.
func (a *assigner) successFile(ip netip.Addr) string {
	return filepath.Join(a.runDir, "assigned-"+ip.String())
}

func (a *assigner) report(ip netip.Addr, r provider.Result) {
	if r.Failure != "" || a.results.get(ip).Failure != "" {
		a.saveFailure(ip, r)
	}
	if a.results.set(ip, r) {
		a.changed()
	}
}

func (a *assigner) keepAssigned(ctx context.Context, c claim) {
	ip := c.address.Addr()
	_, err := os.Stat(a.successFile(ip))
	delivered := err == nil
	lastRun := time.Now() // a recalled failure counts from here
	var failingSince time.Time
	var look, repeat, pause time.Duration
	for backoff.Sleep(ctx, pause) {
		if !a.isOurs(ctx, c) {
			look = backoff.Double(look, 50*time.Millisecond, time.Second)
			pause, repeat, failingSince = look, 0, time.Time{}
			if time.Since(lastRun) > avoidFor { // the unit may have been stopped
				a.report(ip, provider.Result{})
			}
			continue
		}
		lastRun = time.Now()
		switch err := a.runBounded(ctx, c); {
		case ctx.Err() != nil:
			return
		case err == nil:
			repeat = backoff.Double(repeat, repeatFirst, repeatMax)
			pause, failingSince, delivered = repeat, time.Time{}, true
			if err := os.WriteFile(a.successFile(ip), nil, 0o600); err != nil {
				a.log.Warn("success of an address command not saved", "unit", c.unit, "error", err)
			}
			a.report(ip, provider.Result{Address: ip})
		default:
			a.log.Warn("address command failed", "unit", c.unit, "address", ip, "error", err)
			if failingSince.IsZero() {
				failingSince = lastRun
			}
			failing := time.Since(failingSince)
			if failing >= failingMax {
				missing, _ := errors.AsType[notInstalledError](err)
				a.report(ip, provider.Result{Address: ip, Failure: err.Error(), Missing: missing.program, Avoid: !delivered})
			}
			pause = min(max(2*time.Second, failing/4), repeatMax)
		}
	}
}

func (a *assigner) runBounded(ctx context.Context, c claim) error {
	ctx, cancel := context.WithTimeout(ctx, commandMax)
	defer cancel()
	err := a.run(ctx, c)
	if err != nil && ctx.Err() != nil {
		return errors.New("did not end in " + commandMax.String())
	}
	return err
}

package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/runtime/oom"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/unit"
)

// Config is what a Driver works with.
type Config struct {
	// UnitDir is where unit files are written; empty is /run/systemd/system.
	UnitDir string
	// Nsrun is the program that ends containers; empty: there are none.
	Nsrun string
	// Log is required.
	Log *slog.Logger
}

const (
	// answerMax is how long one call to systemd may take. A
	// daemon-reload blocks it for a while.
	answerMax = 30 * time.Second
	// callsMax is how many job calls may wait for systemd's answer at once.
	callsMax = 64
)

// Driver runs an agent's steps on this machine's systemd. It is an
// agent.Manager.
type Driver struct {
	unitDir string
	nsrun   string
	log     *slog.Logger
	calls   chan struct{}
	tools   *tools.Runner
	ownDirs atomic.Pointer[[]string] // hostDirs, and what else this systemd reads

	mu         sync.Mutex
	bus        *bus
	tracked    map[unit.Name]*tracked
	paths      map[godbus.ObjectPath]unit.Name
	unreported map[unit.Name]bool   // the units that changed and that Watch has not reported yet
	news       chan struct{}        // untold is not empty
	unseen     map[unit.Name][]link // links that changed; see seeLinks

	starts map[unit.Name]<-chan string // of starts that nobody awaits any more

	added    chan struct{} // a unit is tracked that was not before
	reloaded chan struct{} // systemd has read all units again

	services        map[godbus.ObjectPath]*failedRuns // the per-machine services whose signals are listened to
	servicesChanged chan struct{}
	blocked         []string // the units whose output is blocked

	reloading sync.Mutex
	begun     atomic.Uint64 // how many reloads were begun
	complete  uint64        // the last one that ended well; guarded by reloading
}

var _ agent.Manager = (*Driver)(nil)

// tracked is a unit whose signals are listened to.
type tracked struct {
	status  agent.Status
	kills   oom.Count
	signals uint64 // how many came

	isBlocked bool // on its output
}

// New makes a Driver; it connects when it is first used.
func New(c Config) *Driver {
	if c.UnitDir == "" {
		c.UnitDir = "/run/systemd/system"
	}
	d := &Driver{
		unitDir: c.UnitDir, nsrun: c.Nsrun, log: c.Log, calls: make(chan struct{}, callsMax),
		tracked: map[unit.Name]*tracked{}, paths: map[godbus.ObjectPath]unit.Name{}, unreported: map[unit.Name]bool{}, news: make(chan struct{}, 1),
		unseen: map[unit.Name][]link{}, starts: map[unit.Name]<-chan string{}, reloaded: make(chan struct{}, 1), added: make(chan struct{}, 1),
		services: map[godbus.ObjectPath]*failedRuns{}, servicesChanged: make(chan struct{}, 1),
	}
	d.tools = tools.New(tools.Config{UnitDir: c.UnitDir, Nsrun: c.Nsrun, Restarts: d.restarts, Log: c.Log,
		HasOwn: func(u unit.Name) bool { return d.taken(u) != "" }})
	return d
}

// Tools returns what answers the API's calls about this Driver's units.
func (d *Driver) Tools() *tools.Runner { return d.tools }

// Added receives a value after the Driver has got a unit. It is for one receiver.
func (d *Driver) Added() <-chan struct{} { return d.added }

func (d *Driver) restarts() map[unit.Name]uint32 {
	d.mu.Lock()
	defer d.mu.Unlock()
	restarts := map[unit.Name]uint32{}
	for u, t := range d.tracked {
		restarts[u] = t.status.Restarts
	}
	return restarts
}

// Close ends the connection. Jobs go on without it.
func (d *Driver) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.bus != nil {
		_ = d.bus.conn.Close()
		d.bus = nil
	}
}

// connected returns a working connection.
func (d *Driver) connected(ctx context.Context) (*bus, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.bus != nil && d.bus.conn.Connected() {
		return d.bus, nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	b, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	d.bus = b
	go d.listen(b)
	var dirs []string
	if b.property(ctx, managerPath, managerIface, "UnitPath", &dirs) == nil {
		d.readsAlso(dirs)
	}
	return b, nil
}

// Do implements agent.Manager.
func (d *Driver) Do(ctx context.Context, s agent.Request) error {
	switch s.Verb {
	case agent.Gone:
		d.Forget(s.Unit)
		d.forgetLinks(s.Unit)
		d.forgetMarkedStamp(s.Unit)
		return nil
	case agent.Done:
		return nil
	}
	b, err := d.connected(ctx)
	if err != nil {
		return err
	}
	switch s.Verb {
	case agent.Check, agent.Start, agent.Restart:
		if err := d.seeLinks(ctx, b, s.Unit); err != nil {
			return err
		}
	}
	switch s.Verb {
	case agent.Write:
		d.forgetKills(s.Unit)
		links := d.wantedLinks(s.Unit, s.WantedBy, s.RequiredBy)
		return d.changeLinks(ctx, b, s.Unit, links, func(had []link) error { return d.write(s.Action, had, links) })
	case agent.Remove:
		d.forgetKills(s.Unit)
		d.forgetStamp(s.Action)
		return d.changeLinks(ctx, b, s.Unit, nil, func(had []link) error { return d.remove(s.Unit, had) })
	case agent.HoldRuns:
		if err := b.holdStarts(ctx, s.Runs); err != nil && ctx.Err() == nil { // the present run is awaited even so
			d.log.Warn("a job's next run may start before the change", "unit", s.Unit, "error", err)
		}
		return nil
	case agent.Stop:
		return d.stop(ctx, b, s)
	case agent.Start:
		return d.start(ctx, b, "StartUnit", s)
	case agent.Restart:
		if err := b.noteDependents(ctx, s); err != nil {
			return err
		}
		return d.start(ctx, b, "RestartUnit", s)
	case agent.Reload:
		return d.reloadUnit(ctx, b, s)
	case agent.ResetFailed:
		return b.resetFailed(ctx, s.Unit)
	case agent.Unload:
		return d.reload(ctx, b)
	case agent.Verify:
		return d.verify(ctx, s)
	case agent.Check:
		return d.check(ctx, b, s.Unit)
	}
	return fmt.Errorf("%s: a step systemd's driver does not know", s)
}

// verify makes sure that this machine's systemd accepts a unit's file, unless the same
// version has done so already.
func (d *Driver) verify(ctx context.Context, s agent.Request) error {
	version, err := d.Version(ctx)
	if err != nil || version == s.Desired.VerifiedBy {
		return err
	}
	why, err := d.tools.Objections(ctx, version, s.Unit, s.File, s.Desired.AllowUnknown)
	if why == "" {
		return err
	}
	number, _, _ := strings.Cut(version, ".")
	return &agent.Unfit{Why: "runs systemd " + number + ": " + why}
}

// job makes a job and waits for its result. The number of jobs being waited for is
// not bounded, since some hang; the number being made at once is. A start's Begun is
// called once it is made.
func (d *Driver) job(ctx context.Context, b *bus, method string, s agent.Request) (string, error) {
	u, mode := s.Unit, "replace"
	if s.Schedule != nil && s.Schedule.Alone {
		mode = "ignore-requirements"
	}
	select {
	case d.calls <- struct{}{}:
	case <-ctx.Done():
		return "", ctx.Err()
	}
	var done <-chan string
	var err error
	if s.Awaits {
		done, err = b.joinStart(ctx, u, mode)
	} else {
		done, err = b.enqueue(ctx, method, string(u), mode)
	}
	<-d.calls
	if err != nil {
		return "", err
	}
	if s.Begun != nil {
		s.Begun()
	}
	result, err := b.await(ctx, done)
	if method != "StopUnit" {
		d.mu.Lock()
		if delete(d.starts, u); err != nil {
			d.starts[u] = done
		}
		d.mu.Unlock()
	}
	return result, err
}

func (d *Driver) start(ctx context.Context, b *bus, method string, s agent.Request) error {
	u := s.Unit
	if path := d.taken(u); path != "" && method == "RestartUnit" { // it would stop ours for another
		return &agent.Failure{Unit: u, Why: fmt.Sprintf("the machine has a unit of that name, %s; rename one of them", path)}
	}
	if s.Schedule != nil && !s.Schedule.Stamp.IsZero() {
		if err := stamp(u, s.Schedule.Stamp); err != nil {
			d.log.Warn("timer starts as if it had never elapsed, and may miss a run", "unit", u, "error", err)
		}
	}
	result, err := d.job(ctx, b, method, s)
	if isNoSuchUnit(err) && d.touchUnitDir(missing(err)) {
		result, err = d.job(ctx, b, method, s)
	}
	switch {
	case errorName(err) == "org.freedesktop.systemd1.BadUnitSetting":
		return &agent.Failure{Unit: u, Why: fmt.Sprintf("%s; see systemd-analyze verify %s", strings.TrimSuffix(err.Error(), "."), d.path(u))}
	case isNoSuchUnit(err) && missing(err) != u:
		return &agent.Missing{Unit: missing(err)}
	case answered(err):
		return &agent.Failure{Unit: u, Why: err.Error()}
	case err != nil:
		return fmt.Errorf("start %s: %w", u, err)
	case result == "done":
		if s.Schedule != nil {
			d.markOwnStamp(u)
		}
		return d.checkStarted(ctx, b, u)
	}
	if to := b.lacksTriggered(ctx, u); to != "" {
		return &agent.Missing{Unit: to}
	}
	return &agent.Failure{Unit: u, Why: d.whyFailed(ctx, b, u, result), Overtaken: result == "canceled"}
}

// touchUnitDir makes systemd look again for a unit whose file is there. It reads a directory
// only when its time has changed since the last look, and before Linux 6.13 two
// changes within some milliseconds may have the same time.
func (d *Driver) touchUnitDir(u unit.Name) bool {
	if _, err := os.Lstat(d.path(u)); err != nil {
		return false
	}
	now := time.Now()
	return os.Chtimes(d.unitDir, now, now) == nil
}

// resetFailed also sets the unit's count of restarts to zero.
func (b *bus) resetFailed(ctx context.Context, u unit.Name) error {
	if err := b.call(ctx, "ResetFailedUnit", string(u)).Err; err != nil && !isNoSuchUnit(err) {
		return fmt.Errorf("reset %s: %w", u, err)
	}
	return nil
}

// reloadUnit restarts a unit that can't reload.
func (d *Driver) reloadUnit(ctx context.Context, b *bus, s agent.Request) error {
	if err := b.resetFailed(ctx, s.Unit); err != nil { // or the new secret is blamed for earlier restarts
		return err
	}
	switch result, err := d.job(ctx, b, "ReloadUnit", agent.Request{Action: agent.Action{Unit: s.Unit}}); {
	case err != nil && !answered(err):
		return fmt.Errorf("reload %s: %w", s.Unit, err)
	case result == "done":
		return nil
	default:
		d.log.Warn("unit can't reload; it is restarted", "unit", s.Unit, "result", cmp.Or(result, fmt.Sprint(err)))
	}
	return d.start(ctx, b, "RestartUnit", s)
}

// missing is the unit that systemd did not find.
func missing(err error) unit.Name {
	name, _ := strings.CutPrefix(err.Error(), "Unit ")
	name, _ = strings.CutSuffix(name, " not found.")
	return unit.Name(name)
}

// lacksTriggered is what a timer, socket or path is to start, if systemd doesn't
// find it; nothing else tells why such a unit fails.
func (b *bus) lacksTriggered(ctx context.Context, u unit.Name) unit.Name {
	if !slices.Contains([]string{"timer", "socket", "path"}, u.Type()) {
		return ""
	}
	var names []string
	if b.property(ctx, unitPath(u), unitIface, "Triggers", &names) != nil {
		return ""
	}
	for _, name := range names {
		var state string
		if b.property(ctx, unitPath(unit.Name(name)), unitIface, "LoadState", &state) == nil && state == "not-found" {
			return unit.Name(name)
		}
	}
	return ""
}

// whyFailed puts into words how a start ended. Nothing is known but the job's
// result when systemd forgot the unit already.
func (d *Driver) whyFailed(ctx context.Context, b *bus, u unit.Name, job string) string {
	switch job {
	case "dependency":
		if first := b.failedRequirement(ctx, u); first != "" {
			return fmt.Sprintf("it requires %s, which has failed: %s", first, d.whyFailed(ctx, b, first, "failed"))
		}
		return "a unit it requires could not be started; see systemctl list-dependencies " + string(u)
	case "canceled":
		return "another request took its place"
	case "failed", "timeout":
	default:
		return "systemd's job ended as " + job
	}
	var result string
	var code int32
	path := unitPath(u)
	if b.property(ctx, path, serviceIface, "Result", &result) != nil || result == "" || result == "success" {
		return "systemd's job ended as " + job
	}
	_ = b.property(ctx, path, serviceIface, "ExecMainStatus", &code) // 0 when it can't be read: left out
	if result == "exit-code" && code != 0 {
		return fmt.Sprintf("exit-code %d", code)
	}
	return result
}

// loaded is what systemd says of the file it has for a unit.
type loaded struct {
	fragment string
	stale    bool
	state    string
}

func (b *bus) loaded(ctx context.Context, path godbus.ObjectPath) (l loaded, err error) {
	err = errors.Join(
		b.property(ctx, path, unitIface, "FragmentPath", &l.fragment),
		b.property(ctx, path, unitIface, "NeedDaemonReload", &l.stale),
		b.property(ctx, path, unitIface, "LoadState", &l.state),
	)
	return l, err
}

// check makes sure that what systemd has loaded is the unit's file as it is on
// disk, and reloads once if it is not.
func (d *Driver) check(ctx context.Context, b *bus, u unit.Name) error {
	var l loaded
	for attempt := range 2 {
		var path godbus.ObjectPath
		if err := b.call(ctx, "LoadUnit", string(u)).Store(&path); err != nil {
			if answered(err) {
				return &agent.Failure{Unit: u, Why: err.Error()}
			}
			return fmt.Errorf("load %s: %w", u, err)
		}
		var err error
		if l, err = b.loaded(ctx, path); err != nil {
			return fmt.Errorf("load %s: %w", u, err)
		}
		if !l.stale && l.fragment == d.path(u) {
			return d.loadResult(ctx, b, u, l.state, path)
		}
		if attempt == 0 {
			if err := d.reload(ctx, b); err != nil {
				return err
			}
		}
	}
	if l.state == "bad-setting" || l.state == "error" {
		return d.loadResult(ctx, b, u, l.state, unitPath(u))
	}
	return fmt.Errorf("load %s: systemd has %s (%s, needs reload: %t) and not %s; see systemctl status %s",
		u, cmp.Or(l.fragment, "no file"), l.state, l.stale, d.path(u), u)
}

func (d *Driver) loadResult(ctx context.Context, b *bus, u unit.Name, state string, path godbus.ObjectPath) error {
	d.update(u, func(s *agent.Status) {
		if s.Loaded() {
			s.Load = state
		}
	})
	if state == "loaded" {
		return nil
	}
	var why struct{ Name, Message string }
	if err := b.property(ctx, path, unitIface, "LoadError", &why); err != nil {
		why.Message = state
	}
	return &agent.Failure{Unit: u, Why: fmt.Sprintf("%s; see systemd-analyze verify %s", strings.TrimSuffix(cmp.Or(why.Message, state), "."), d.path(u))}
}

// checkStarted makes sure that what was started is the unit's own file.
func (d *Driver) checkStarted(ctx context.Context, b *bus, u unit.Name) error {
	var path godbus.ObjectPath
	if err := b.call(ctx, "GetUnit", string(u)).Store(&path); err != nil {
		return nil // it ended, and systemd forgot it
	}
	var fragment string
	if err := b.property(ctx, path, unitIface, "FragmentPath", &fragment); err != nil {
		return nil
	}
	if fragment != "" && fragment != d.path(u) {
		return &agent.Failure{Unit: u, Why: fmt.Sprintf("systemd started %s and not %s", fragment, d.path(u))}
	}
	return nil
}

// reload makes systemd read all its files again, once for all callers that ask
// while it waits to begin.
func (d *Driver) reload(ctx context.Context, b *bus) error {
	before := d.begun.Load()
	d.reloading.Lock()
	defer d.reloading.Unlock()
	if d.complete > before {
		return nil
	}
	mine := d.begun.Add(1)
	d.log.Info("systemd reloads its units")
	if err := b.call(ctx, "Reload").Err; err != nil {
		return fmt.Errorf("reload systemd: %w", err)
	}
	d.complete = mine
	return nil
}

func (d *Driver) path(u unit.Name) string { return filepath.Join(d.unitDir, string(u)) }

func unitPath(u unit.Name) godbus.ObjectPath {
	return managerPath + "/unit/" + godbus.ObjectPath(dbus.PathBusEscape(string(u)))
}

package installer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// The pauses after a failure, such as a port that is taken. systemd allows five starts in 10 s.
const (
	retryFirst = 2 * time.Second
	retryMax   = 10 * time.Second
)

// Config is what an Installer works with. All fields but the last are required.
type Config struct {
	Cluster string
	Machine registry.MachineID
	Worker  bool
	File    string                                           // exists while the machine has the proxy, and outlasts a reboot
	RunDir  string                                           // outlasts a restart of clusterd, but no reboot
	State   string                                           // the proxy's state directory
	Install func(registry.IngressPorts) error                // starts the proxy's units; it may be called again
	Remove  func() error                                     // stops and removes them, with the proxy's state
	Relay   func(context.Context) error                      // serves the proxy's calls until the context ends
	Restore func(context.Context, ingress.SavedChange) error // makes ingress.RestoreCall
	Log     *slog.Logger
	// SetCallers gets the settings of an enabled ingress; nil: nobody needs them.
	SetCallers func(*registry.Ingress) error
}

// Installer keeps a machine's proxy as the cluster wants it. Make it with New.
type Installer struct {
	Config
	wake      chan struct{}
	read      atomic.Bool // the copy that is followed was complete
	elsewhere atomic.Bool
	disabled  atomic.Bool
	health    health

	mu     sync.Mutex
	wanted selection
	lost   bool   // that was logged
	lostIn uint64 // the epoch of a restored registry that lacks wanted.Change; 0: none does

	leftover *leftover // nil: there is none, or it has been judged
	isStray  bool      // it is to be removed

	// Only Run touches these, and Uninstall after it.
	saved    selection // what File says
	present  bool      // File exists, or a leftover
	running  bool      // Install has succeeded
	endRelay func()    // nil: no relay runs

	restoredIn uint64 // the last epoch whose registry has got saved.Change
}

// New returns an Installer over what an earlier one left in File.
func New(c Config) *Installer {
	i := &Installer{Config: c, wake: make(chan struct{}, 1), health: health{wake: make(chan struct{}, 1)}}
	i.recallHealth()
	data, err := os.ReadFile(c.File)
	i.present = !errors.Is(err, fs.ErrNotExist)
	if i.present && json.Unmarshal(data, &i.saved) != nil {
		i.saved = selection{Cluster: c.Cluster, Epoch: 1} // the file itself says enough
	}
	if i.saved.Cluster == c.Cluster {
		i.wanted = i.saved
	}
	if !i.present {
		i.leftover = findLeftover(c.State)
		i.present = i.leftover != nil
	}
	return i
}

// Disabled says that the cluster is known to have no ingress.
func (i *Installer) Disabled() bool { return i.disabled.Load() }

// RunsElsewhere says whether the ingress is known to be enabled for other machines.
func (i *Installer) RunsElsewhere() bool { return i.elsewhere.Load() }

func (i *Installer) sight(s sighting) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.leftover != nil && (s.selected || !i.leftover.isLostIn(s)) {
		i.leftover, i.isStray = nil, !s.selected
		hook.Signal(i.wake)
	}
	held := i.wanted.Change.record()
	i.lostIn = 0
	if held.After(s.change) && held.GetEpoch() < s.at.Epoch {
		i.lostIn = s.at.Epoch
		hook.Signal(i.wake)
		return
	}
	next, lost := i.wanted.after(s)
	if next != (selection{}) && !held.After(s.change) {
		next.Change = saveChange(s.change)
	}
	if lost && !i.lost {
		i.Log.Warn("in the restored cluster store this is no ingress machine; its proxy serves the routes that it last knew, until clusterctl ingress enable")
	}
	if i.lost = lost; next != i.wanted {
		i.wanted = next
		hook.Signal(i.wake)
	}
}

// Run works until ctx ends, and leaves the proxy as it is.
func (i *Installer) Run(ctx context.Context) {
	defer i.stopRelay()
	pauses := backoff.Backoff{First: retryFirst, Max: retryMax, NoJitter: true}
	for logged := ""; ; {
		i.mu.Lock()
		wanted, lostIn, isStray := i.wanted, i.lostIn, i.isStray
		i.mu.Unlock()
		var again <-chan time.Time
		err := i.reconcile(ctx, wanted, isStray)
		if lostIn > i.restoredIn {
			err = errors.Join(err, i.restoreSettings(ctx, wanted.Change, lostIn))
		}
		if err == nil {
			pauses.Reset()
			logged = ""
		} else if again = time.After(pauses.Next()); err.Error() != logged {
			logged = err.Error()
			i.Log.Warn("this machine's part in the ingress is not in its desired state; clusterd keeps trying", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-i.wake:
		case <-again:
		}
	}
}

func (i *Installer) reconcile(ctx context.Context, wanted selection, isStray bool) error {
	hasLeft := i.saved.Cluster != "" && i.saved.Cluster != wanted.Cluster
	if hasLeft || isStray && wanted == (selection{}) { // the keys of a cluster that the machine has left go, too
		if err := i.Uninstall(); err != nil {
			return err
		}
	}
	if wanted == (selection{}) {
		return nil
	}
	if wanted != i.saved { // first, so that no crash leaves a proxy that nobody removes
		data, _ := json.Marshal(wanted) // it has no type that fails
		if err := atomicfile.WriteSync(filepath.Dir(i.File), i.File, data); err != nil {
			return fmt.Errorf("install the proxy: %w", err)
		}
		i.running = i.running && wanted.Ports == i.saved.Ports
		i.saved, i.present = wanted, true
	}
	if i.endRelay == nil {
		i.startRelay(ctx)
	}
	if i.running {
		return nil
	}
	if err := i.Install(wanted.Ports); err != nil {
		return fmt.Errorf("install the proxy: %w", err)
	}
	i.running = true
	i.Log.Info("ingress proxy installed")
	return nil
}

// Uninstall removes the proxy, if the machine has it. Don't call it while Run runs.
func (i *Installer) Uninstall() error {
	if !i.present {
		return nil
	}
	i.stopRelay()
	i.running = false
	err := i.Remove()
	if err == nil {
		err = os.RemoveAll(i.File)
	}
	if err != nil {
		return fmt.Errorf("remove the proxy: %w", err)
	}
	i.saved, i.present = selection{}, false
	i.Log.Info("ingress proxy removed, with its certificates")
	return nil
}

func (i *Installer) startRelay(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var relay sync.WaitGroup
	relay.Go(func() {
		for logged := false; ; logged = true {
			if err := i.Relay(ctx); err != nil && !logged {
				i.Log.Warn("the proxy gets no new routes; clusterd keeps trying", "error", err)
			}
			if !backoff.Sleep(ctx, retryFirst) {
				return
			}
		}
	})
	i.endRelay = func() { cancel(); relay.Wait() }
}

func (i *Installer) stopRelay() {
	if i.endRelay != nil {
		i.endRelay()
		i.endRelay = nil
	}
}

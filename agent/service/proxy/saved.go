package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

const tableFile = ingress.TableFile

// disk changes the file in the state directory. Tests make it fail.
type disk struct {
	write  func(tempDir, name string, data []byte) error
	remove func(name string) error
	chmod  func(name string, mode fs.FileMode) error
}

// saved describes that file.
type saved struct {
	isAbsent bool
	guards   ingress.AccessRuleSum
	problem  string // why it lacks the newest table
}

// lacks reports whether the file could undo some guards.
func (s saved) lacks(guards ingress.AccessRuleSum) bool {
	return !s.isAbsent && guards != "" && guards != s.guards
}

// savedTable is the content of that file. Zero stands for none.
type savedTable struct {
	*ingress.Table
	Baselines map[string]savedBaseline `json:"baselines,omitempty"`
}

func readTable(dir string) (savedTable, error) {
	text, err := os.ReadFile(filepath.Join(dir, tableFile))
	if err != nil {
		return savedTable{}, err
	}
	table := savedTable{Table: &ingress.Table{}}
	if err := json.Unmarshal(text, &table); err != nil {
		return savedTable{}, err
	}
	return table, nil
}

func (p *Proxy) resume(from savedTable) {
	p.update(from.Table)
	p.routing.Load().restoreBaselines(from.Baselines)
}

// load serves the last table of an earlier process.
func (p *Proxy) load() error {
	table, err := readTable(p.StateDir)
	p.saved.Store(&saved{isAbsent: errors.Is(err, fs.ErrNotExist), guards: table.AccessRuleSum()})
	spare, _ := readTable(p.RunDir) // there is none while the disk works
	if spare.Table != nil && (table.Table == nil || !spare.OlderThan(table.Table)) {
		p.resume(spare)
		p.markUnsaved()
		return nil
	}
	if err == nil { // a file that can't be changed may have missed an access rule
		err = p.disk.chmod(filepath.Join(p.StateDir, tableFile), 0o600)
	}
	if err == nil {
		p.resume(table)
	}
	return err
}

func (p *Proxy) markUnsaved() {
	select {
	case p.unsaved <- struct{}{}:
	default:
	}
}

// saveTables writes new guards at once, and other changes at most once a second and at the end. It
// retries a write that fails.
func (p *Proxy) saveTables(ctx context.Context) {
	var pause <-chan time.Time
	var tried ingress.AccessRuleSum
	for isDue, isLast := false, false; !isLast; {
		select {
		case <-p.unsaved:
			isDue = true
		case <-pause:
			pause = nil
		case <-ctx.Done():
			isDue, isLast, pause = isDue || len(p.unsaved) > 0, true, nil
		}
		routing := p.routing.Load()
		table := routing.table
		mayWait := pause != nil && table.AccessRuleSum() == tried
		if isDue && !mayWait && !p.isRetired.Load() { // the file of a retired proxy is its successor's
			next := p.save(savedTable{table, routing.baselines()}, *p.saved.Load())
			p.saved.Store(&next)
			isDue, tried, pause = next.problem != "", table.AccessRuleSum(), time.After(time.Second)
		}
	}
}

// save keeps a table that the disk refuses in the runtime directory, and then removes a file that
// lacks its access rules.
func (p *Proxy) save(table savedTable, file saved) saved {
	text, _ := json.Marshal(table) // it came as JSON
	name, spare := filepath.Join(p.StateDir, tableFile), filepath.Join(p.RunDir, tableFile)
	err := p.disk.write(p.StateDir, name, text)
	if err == nil || atomicfile.WritePrivate(spare, text) != nil {
		_ = os.Remove(spare) // mostly there is none
	}
	if err == nil {
		return saved{guards: table.AccessRuleSum()}
	}
	if file.problem == "" {
		p.Log.Warn("routes not saved", "reason", err)
	}
	file.problem = err.Error()
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		file.problem = cause.Err.Error()
	}
	if file.lacks(table.AccessRuleSum()) {
		err := p.disk.remove(name)
		file.isAbsent = err == nil || errors.Is(err, fs.ErrNotExist)
	}
	return file
}

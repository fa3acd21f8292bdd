package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook/secrets"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// vault is a control machine as far as secrets go.
type vault struct {
	mu    sync.Mutex
	says  map[string]secrets.Secret
	gone  bool
	asked int
}

func (v *vault) secrets(context.Context, unit.Name) (map[string]secrets.Secret, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.asked++; v.gone {
		return nil, errors.New("no control machine answers")
	}
	return maps.Clone(v.says), nil
}

func (v *vault) set(name string, revision uint64, text string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.says[name] = secrets.Secret{Revision: revision, Text: []byte(text)}
}

func (v *vault) goAway(gone bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.gone = gone
}

// assignSecret assigns a service that names secrets.
func (w *world) assignSecret(lines string, target registry.Target, generation uint64, revisions map[string]uint64, reload uint64) {
	b := []byte("[Service]\nExecStart=/bin/true\n" + lines)
	w.commit(registry.Op{Key: registry.FileKey(unit.HashOf(b)), Value: b})
	w.put(registry.AssignmentKey(me, web), &registry.Assignment{File: string(unit.HashOf(b)), Target: target, Generation: generation, Secrets: revisions, ReloadGeneration: reload})
}

// secretFiles are the files of the unit's secrets, with their modes and their content.
func (w *world) secretFiles() string {
	w.t.Helper()
	dir := filepath.Join(w.dir, "secrets", string(web))
	info, err := os.Stat(dir)
	if err != nil {
		return "none"
	}
	found := []string{info.Mode().Perm().String()}
	files, err := os.ReadDir(dir)
	for _, e := range files {
		if strings.HasPrefix(e.Name(), ".") {
			continue
		}
		info, _ := e.Info()
		text, readErr := os.ReadFile(filepath.Join(dir, e.Name()))
		err = errors.Join(err, readErr)
		found = append(found, fmt.Sprintf("%s %v %s", e.Name(), info.Mode().Perm(), text))
	}
	must(w.t, err)
	return strings.Join(found, "; ")
}

func TestSecretsLieOnAMachineWithTheirUnit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, v := newWorld(t), &vault{says: map[string]secrets.Secret{}}
		w.secrets = v.secrets
		w.start()
		const db = "ExecStartPost=/usr/bin/nsrun run --secret db busybox\n"
		w.assignSecret(db, registry.Target_LAUNCHED, 1, nil, 0)
		w.settle()
		w.want("steps of one whose secret isn't set", w.manager.took(), "")
		if got := w.observed(web); !strings.Contains(got, "web.service needs the secret db, which is not set; set it: clusterctl secret set db") {
			t.Errorf("observed %s", got)
		}

		v.set("db", 1, "one")
		w.assignSecret(db, registry.Target_LAUNCHED, 2, map[string]uint64{"db": 1}, 2)
		w.settle()
		w.want("files", w.secretFiles(), "-rwx------; db -r-------- one")
		w.want("observed", w.observed(web), "loaded/active/running generation 2")
		if dropIn := string(w.manager.units[web].DropIn); !strings.Contains(dropIn, "LoadCredential=db:"+filepath.Join(w.dir, "secrets", string(web), "db")+"\n") {
			t.Errorf("drop-in %s", dropIn)
		}
		w.manager.took()

		// While no control machine answers, what runs goes on with what it has.
		v.goAway(true)
		w.assignSecret(db, registry.Target_LAUNCHED, 3, map[string]uint64{"db": 2}, 3)
		w.settle()
		w.want("steps without an answer", w.manager.took(), "")
		w.want("files without an answer", w.secretFiles(), "-rwx------; db -r-------- one")
		v.goAway(false)
		v.set("db", 2, "two")
		time.Sleep(2 * time.Minute) // of the test's own time: it is asked again
		w.settle()
		w.want("steps of another text", w.manager.took(), "restart web.service")
		w.want("files", w.secretFiles(), "-rwx------; db -r-------- two")

		// Another agent needs nobody for what is there.
		_ = w.stop()
		asked := v.asked
		w.start()
		w.settle()
		w.assignSecret(db, registry.Target_LOADED, 4, map[string]uint64{"db": 2}, 0)
		w.settle()
		w.assignSecret(db, registry.Target_LAUNCHED, 5, map[string]uint64{"db": 2}, 0)
		w.settle()
		w.want("steps of a stop and a start", w.manager.took(), "stop web.service; start web.service")
		if v.asked != asked {
			t.Errorf("asked %d times for what was there", v.asked-asked)
		}

		v.set("key", 1, "k")
		w.assignSecret("LoadCredential=key\n", registry.Target_LAUNCHED, 6, map[string]uint64{"key": 1}, 0)
		w.settle()
		w.want("files of a text that names another", w.secretFiles(), "-rwx------; key -r-------- k")
		w.put(registry.AssignmentKey(me, web), &registry.Assignment{Target: registry.Target_GONE, Generation: 7})
		w.settle()
		w.want("files once the unit is gone", w.secretFiles(), "none")
		_ = w.stop()
	})
}

func TestSecretsGoWithTheTextThatNamedThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, v := newWorld(t), &vault{says: map[string]secrets.Secret{"db": {Revision: 1, Text: []byte("one")}}}
		w.secrets = v.secrets
		w.start()
		const names = "LoadCredential=db\n"
		w.assignSecret(names, registry.Target_LAUNCHED, 1, map[string]uint64{"db": 1}, 0)
		w.settle()
		w.want("files of another text", w.secretFiles(), "-rwx------; db -r-------- one")
		if dropIn := string(w.manager.units[web].DropIn); !strings.Contains(dropIn, "LoadCredential=db:") {
			t.Errorf("drop-in %q", dropIn)
		}

		w.assignSecret("", registry.Target_LAUNCHED, 2, nil, 0)
		w.settle()
		w.want("files of a text that names none", w.secretFiles(), "none")
		_ = w.stop()
	})
}

func TestLostSecretsAreFetchedAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.secrets = (&vault{says: map[string]secrets.Secret{"db": {Revision: 1, Text: []byte("one")}}}).secrets
		w.start()
		w.assignSecret("LoadCredential=db\n", registry.Target_LAUNCHED, 1, map[string]uint64{"db": 1}, 0)
		w.settle()
		_, _ = w.stop(), w.manager.took()
		must(t, os.RemoveAll(filepath.Join(w.dir, "secrets")))
		w.start()
		w.want("files", w.secretFiles(), "-rwx------; db -r-------- one")
		w.want("steps", w.manager.took(), "")
		_ = w.stop()
	})
}

func TestNewBackupSecretRestartsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, v := newWorld(t), &vault{says: map[string]secrets.Secret{}}
		w.secrets = v.secrets
		w.start()
		generation := uint64(0)
		give := func(revisions map[string]uint64) string {
			for name, revision := range revisions {
				v.set(name, revision, fmt.Sprint(revision))
			}
			generation++
			w.assignSecret("ExecStartPost=/usr/bin/nsrun run -v data:/d --secret db busybox\n[X-Cluster]\nBackup=daily\n", registry.Target_LAUNCHED, generation, revisions, generation)
			w.settle()
			return w.manager.took()
		}
		give(map[string]uint64{"db": 1})
		w.want("steps of the first value", give(map[string]uint64{"db": 1, "backup": 1}), "")
		w.want("steps of a new value", give(map[string]uint64{"db": 1, "backup": 2}), "")
		w.want("files", w.secretFiles(), "-rwx------; backup -r-------- 2; db -r-------- 1")
		w.want("steps of another name", give(map[string]uint64{"db": 1, "offsite": 1}), "")
		w.want("files", w.secretFiles(), "-rwx------; db -r-------- 1; offsite -r-------- 1")
		w.want("steps of its own secret", give(map[string]uint64{"db": 2, "offsite": 2}), "restart web.service")
	})
}

// A unit keeps the file with which it was started, through any number of upgrades.
func TestContainerThatIsRenderedDifferentlyRunsOnUntilItsNextOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text := []byte("[Container]\nRootfs=/srv/root\nExec=web\nSecret=db\nReloadSignal=HUP\n")
		w := newWorld(t)
		v := &vault{says: map[string]secrets.Secret{}}
		w.secrets = v.secrets
		w.nsrun = "nsrun"
		w.commit(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
		give := func(n uint64) string {
			w.start()
			defer func() { _ = w.stop() }()
			v.set("db", n, fmt.Sprint(n))
			w.put(registry.AssignmentKey(me, web), &registry.Assignment{
				File: string(unit.HashOf(text)), Target: registry.Target_LAUNCHED,
				Generation: n, Secrets: map[string]uint64{"db": n}, ReloadGeneration: n,
			})
			w.settle()
			return w.manager.took()
		}
		give(1)
		written := w.manager.units[web]
		before, after, found := strings.Cut(string(written.File), "ExecStart=/usr/bin/nsrun run --replace")
		if !found {
			t.Fatalf("the file is %q", before)
		}
		const removal = "ExecStartPre=-/usr/bin/nsrun rm --force systemd-%N\nExecStart=/usr/bin/nsrun run"
		written.File = []byte(before + removal + after)
		written.DropIn = append(written.DropIn, "# one more line\n"...)
		w.want("steps after an upgrade", give(1), "")
		if steps := give(2); !strings.HasSuffix(steps, "start web.service") {
			t.Errorf("a new secret leads to %q", steps)
		}
	})
}

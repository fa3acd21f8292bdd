package replicator

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

func downloadOf(volumes ...string) volumecalls.Download {
	in := volumecalls.Download{Attempt: "op-1/0/1", Replace: true, Secrets: map[string][]byte{}}
	for _, volume := range volumes {
		in.Backups = append(in.Backups, volumecalls.Backup{Volume: volume, Of: volume, ID: "abc", Time: time.Now()})
		in.Secrets[volume] = []byte("RESTIC_REPOSITORY=/nonexistent\nRESTIC_PASSWORD=x\n")
	}
	return in
}

// hasDownloaded leaves the machine as restic would, with "saved" in each backup.
func (m *rigMachine) hasDownloaded(in volumecalls.Download) {
	ctx, cancel := context.WithCancel(m.ctx)
	d, done := m.replicator.find("data"), make(chan struct{})
	l := &download{Download: in, volumes: volumesOf(in), cancel: cancel, canceled: ctx.Done(), unpacked: done, removed: make(chan struct{})}
	close(done)
	dir, err := d.downloads.placeDownload(l)
	must(m.rig.T, err)
	for _, volume := range l.volumes {
		must(m.rig.T, os.Mkdir(filepath.Join(dir, volume), 0o755))
		must(m.rig.T, m.Write(filepath.Join(dir, volume, "file"), "saved", true))
	}
	must(m.rig.T, m.Store.VolumeLocks().Lock("op-1", l.volumes))
	d.mu.Lock()
	defer d.mu.Unlock()
	d.downloads.download = l
}

func (m *rigMachine) swap(in volumecalls.Download) error {
	defer m.enter()()
	_, err := m.replicator.find("data").downloads.swapForCaller(m.ctx, in)
	return err
}

func TestInterruptedSwapIsWholeAndLeavesNoDownload(t *testing.T) {
	atEachStep(t, func(r *rig, interrupt func(*rigMachine, func())) {
		undo, in := beforeRestore(r), downloadOf("data", "wal")
		r.a.hasDownloaded(in)
		interrupt(r.a, func() { _ = r.a.swap(in) })
		r.a.start()
		r.until("it serves", func() bool { return r.a.serves("data") })
		r.a.bothHave(r.a.read("data"))
		r.pass(time.Second)
		_, err := r.a.revert(undo)
		must(r.T, err)
		if r.a.bothHave("two"); exists(filepath.Join(r.a.replicator.find("data").live(), downloadName)) {
			r.Error("the download still takes up room")
		}
	})
}

func TestDownloadDoesNotCountAgainstDataMax(t *testing.T) {
	withRig(t, func(r *rig) {
		beforeRestore(r)
		r.tell(func(o *registry.Dataset) { o.DataMaxBytes = 1 << 30 })
		in := downloadOf("data", "wal")
		if r.a.hasDownloaded(in); exists(filepath.Join(r.a.replicator.find("data").live(), downloadName)) {
			r.Error("it takes the running unit's room")
		}
		must(r.T, r.a.swap(in))
		r.a.bothHave("saved")
	})
}

func TestFormerMembersKeepTheirDataAfterARescue(t *testing.T) {
	withRig(t, func(r *rig) {
		beforeRestore(r)
		r.a.PowerCut()
		r.b.PowerCut()
		r.tell(func(o *registry.Dataset) { o.Standbys = []string{"b", "c"} })
		in := downloadOf("data", "wal")
		r.c.hasDownloaded(in)
		r.tell(func(o *registry.Dataset) {
			o.Term.Count++
			o.Primary, o.Started, o.Standbys, o.Dropped = "c", false, nil, []string{"a", "b"}
		})
		r.until("it serves", func() bool { return r.c.serves("data") })
		must(r.T, r.c.swap(in))
		r.c.bothHave("saved")
		for _, m := range []*rigMachine{r.a, r.b} { // even before the primary has reported its line of descent
			m.start()
			kept := r.await(m, "it gives its copy up", func(c *registry.DatasetReplica) bool { return !c.HasData() }).Kept
			if len(kept) != 1 || m.read("data") != "" {
				r.Errorf("%s keeps %v, and serves %q", m.ID, kept, m.read("data"))
			}
		}
	})
}

func TestDownloadIsRefused(t *testing.T) {
	const huge = "1000000000000000"
	for words, spoil := range map[string]func(*volumecalls.Download){
		"free some space on its disk": func(in *volumecalls.Download) { in.Backups[0].Tags = []string{"size=" + huge, "length=" + huge} },
		"is not empty":                func(in *volumecalls.Download) { in.Replace = false },
		"lacks RESTIC_":               func(in *volumecalls.Download) { clear(in.Secrets) },
		"IDs of their backups":        func(in *volumecalls.Download) { in.Backups[0].ID = "--help" },
		"names of volumes":            func(in *volumecalls.Download) { in.Backups[0].Of = "../data" },
	} {
		withRig(t, func(r *rig) {
			r.replicate("one")
			in, d := downloadOf("data"), r.a.replicator.find("data")
			spoil(&in)
			must(r.T, r.a.Store.VolumeLocks().Lock("op-1", []string{"op-1"}))
			if _, err := d.downloads.downloadForCaller(r.a.ctx, in); err == nil || !strings.Contains(err.Error(), words) {
				r.Errorf("got %v, want %q", err, words)
			}
			if r.pass(time.Second); exists(filepath.Join(d.live(), downloadName)) || r.a.replicator.promisedBytes.Load() != 0 {
				r.Errorf("%s: it still takes up room", words)
			}
		})
	}
}

func TestDownloadEndsWithItsOperation(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		for range downloadsMax { // so it waits for its turn
			r.a.replicator.downloading <- struct{}{}
		}
		must(r.T, r.a.Store.VolumeLocks().Lock("op-1", []string{"op-1"}))
		l := r.a.replicator.find("data").downloads.beginDownload(r.a.ctx, downloadOf("data"))
		if r.pass(time.Minute); isClosed(l.canceled) || r.a.Store.VolumeLocks().CheckUnlocked("data") != nil {
			r.Fatal("it has ended early, or keeps the unit from restarting")
		}
		must(r.T, r.a.Store.VolumeLocks().Unlock("op-1"))
		if r.until("it is removed", func() bool { return isClosed(l.removed) }); api.ExitCode(l.err) != api.ExitNoAnswer {
			r.Error(l.err)
		}
	})
}

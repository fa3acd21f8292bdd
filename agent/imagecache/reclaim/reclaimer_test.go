package reclaim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/retention"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/registry/calls"
)

const (
	day        = 24 * time.Hour
	imageBytes = 1 << 20
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// rig is a real store on a disk of 100 MiB, of which each image takes one.
type rig struct {
	*testing.T
	*Reclaimer
	otherBytes int64
	stay       []string
	targets    []string // the oldest first
	rankErr    error
}

func newRig(t *testing.T) *rig {
	t.Setenv("NSRUN_CONF", t.TempDir())
	store, err := image.Open(t.TempDir())
	must(t, err)
	r := &rig{T: t}
	r.Reclaimer = New(Config{Store: store, Log: slog.New(slog.DiscardHandler), Rank: r.rank, GiveUp: r.giveUp,
		Evict: func(ctx context.Context, refs []string, usedUntil time.Time) ([]string, error) {
			removed, err := retention.Evict(ctx, store, refs, usedUntil)
			return removed.Untagged, err
		}})
	r.unitFiles = func() [][]byte { return [][]byte{[]byte("ExecStart=nsrun run rig-job:1")} }
	r.measure = func(string) (diskspace.Disk, error) {
		disk := diskspace.Disk{Size: diskspace.Amount{Bytes: 100 * imageBytes, Inodes: 1000}}
		disk.Free = disk.Size.Minus(diskspace.Amount{Bytes: r.otherBytes + int64(len(r.tags()))*imageBytes})
		return disk, nil
	}
	return r
}

func tagOf(name string) string {
	tag, _, _ := strings.Cut(strings.TrimPrefix(name, "docker.io/library/rig-"), "@")
	return tag
}

func holderOf(tag string) string { return strings.ReplaceAll(tag, ":", "-") }

func (r *rig) rank(_ context.Context, in calls.EvictionQuery) (ranking calls.ImageRanking, _ error) {
	for _, name := range in.Images {
		if slices.Contains(r.stay, tagOf(name)) {
			ranking.Keep = append(ranking.Keep, name)
		}
	}
	for _, tag := range r.targets {
		if at := slices.IndexFunc(in.Images, func(name string) bool { return tagOf(name) == tag }); at >= 0 {
			spare := calls.EvictionCandidate{Image: in.Images[at], Records: []string{holderOf(tag)}, IsRollbackTarget: true}
			ranking.Candidates = append(ranking.Candidates, spare)
		}
	}
	return ranking, r.rankErr
}

func (r *rig) giveUp(_ context.Context, in calls.EvictionQuery) (err error) {
	for _, name := range in.Images {
		err = errors.Join(err, r.Store.Release(retention.HolderPrefix+holderOf(tagOf(name))))
	}
	return err
}

// add stores an image that was last used some time ago.
func (r *rig) add(tag string, age time.Duration, holder string) {
	session, err := r.Store.Begin(r.Context())
	must(r.T, err)
	defer session.Close()
	layer := image.DigestOf([]byte(tag))
	_, err = session.Layer(r.Context(), layer, func(f image.Fresh) error {
		return os.WriteFile(f.Sums(), fmt.Appendf(nil, "bytes 1\n-rw-r--r-- 0:0 1 %d 00000000 \"f\"\n", imageBytes), 0o600)
	})
	must(r.T, err)
	config, err := session.PutBlob(fmt.Appendf(nil, `{"rootfs":{"type":"layers","diff_ids":[%q]}}`, layer))
	must(r.T, err)
	ref, err := image.ParseReference("rig-" + tag)
	must(r.T, err)
	name := session.TagPulled
	if strings.HasPrefix(tag, "loaded") {
		name = session.Tag
	}
	must(r.T, name(ref, config, config, config))
	file := filepath.Join(r.Store.Dir(), "refs", ref.Registry, ref.Repository, ":"+ref.Tag)
	must(r.T, os.Chtimes(file, time.Time{}, time.Now().Add(-age)))
	if holder != "" {
		img, err := r.Store.Get(ref)
		must(r.T, errors.Join(err, r.Store.Hold(r.Context(), holder, img)))
	}
}

func (r *rig) tags() (tags []string) {
	all, err := r.Store.List()
	must(r.T, err)
	for _, img := range all {
		tags = append(tags, tagOf(img.Ref))
	}
	return tags
}

func (r *rig) has(why, want string) {
	r.Helper()
	if got := strings.Join(r.tags(), " "); got != want {
		r.Errorf("%s: the images are %q, want %q", why, got, want)
	}
}

// take asks for so many MiB more than are free.
func (r *rig) take(mib int64) diskspace.Answer {
	disk, _ := r.measure("")
	return r.Take(r.Context(), diskspace.Need{Least: diskspace.Amount{Bytes: disk.Free.Bytes + mib*imageBytes}})
}

func TestRoomIsTakenInOrder(t *testing.T) {
	r := newRig(t)
	r.add("app:1", 9*day, "cluster-app-1")
	r.add("app:2", 10*day, "cluster-app-2")
	r.add("app:3", day, "")
	r.add("app:4", 0, "container")
	r.add("standby:1", 20*day, "cluster-standby-1")
	r.add("job:1", 20*day, "")
	r.add("loaded:1", 20*day, "")
	r.add("unused:1", time.Hour, "")
	r.add("unused:2", 2*time.Hour, "")
	r.stay = []string{"app:3", "standby:1"}
	r.targets = []string{"app:1", "app:2"}
	const staying = "app:3 app:4 job:1 loaded:1 standby:1"

	if kept := r.Take(r.Context(), diskspace.Need{DryRun: true}).Kept; kept.Bytes/imageBytes != 4 {
		t.Errorf("it could take %v", kept)
	}
	if !r.take(5).OutOfReach {
		t.Error("five are within reach")
	}
	r.take(1)
	r.has("the longest unused", "app:1 app:2 "+staying+" unused:1")
	r.take(2)
	r.has("then the oldest target", "app:2 "+staying)
	r.otherBytes = 93*imageBytes + imageBytes/2
	r.Tend(r.Context())
	r.has("no target for a disk that stays full", "app:2 "+staying)
	r.otherBytes = 82 * imageBytes
	r.Tend(r.Context())
	r.has("for running units", staying)
}

func TestANeedWaitsForAnImageThatWasJustRemoved(t *testing.T) {
	r := newRig(t)
	r.add("removed:1", day, "cluster-removed-1")
	keeper := time.AfterFunc(300*time.Millisecond, func() {
		_ = retention.Hold(t.Context(), r.Store, nil) // a failure shows below
		_ = retention.Remove(t.Context(), r.Store, []string{"docker.io/library/rig-removed:1"})
	})
	defer keeper.Stop()
	if r.take(1).OutOfReach {
		t.Error("its room is out of reach")
	}
	r.has("afterwards", "")
}

func TestWithoutTheClusterTheReleaseBeforeIsGuessed(t *testing.T) {
	r := newRig(t)
	r.add("app:1", 40*day, "")
	r.add("app:2", 30*day, "")
	r.add("app:3", 20*day, "container")
	r.rankErr = errors.New("no answer")
	r.Tend(r.Context())
	r.has("nothing expires", "app:1 app:2 app:3")
	if answer := r.take(2); !answer.OutOfReach || !strings.Contains(answer.Problem, "no answer") {
		t.Errorf("for two it answers %+v", answer)
	}
	r.take(1)
	r.has("for one", "app:2 app:3")
}

func TestUnusedImagesExpire(t *testing.T) {
	r := newRig(t)
	r.add("before:1", 40*day, "")
	r.add("loaded:1", 40*day, "")
	r.add("old:1", 15*day, "")
	r.add("recent:1", 13*day, "")
	r.add("target:1", 40*day, "cluster-target-1")
	r.stay = []string{"before:1"}
	r.targets = []string{"target:1"}
	policy := image.SettingsFile(image.PolicyFile)
	must(t, os.WriteFile(policy, []byte("[Store]\nMaxAge=30d\n"), 0o600))
	r.Tend(r.Context())
	r.has("with a longer MaxAge=", "before:1 loaded:1 old:1 recent:1 target:1")
	must(t, os.Remove(policy))
	r.expiredAt = time.Time{}
	r.Tend(r.Context())
	r.has("by default", "before:1 loaded:1 recent:1 target:1")
}

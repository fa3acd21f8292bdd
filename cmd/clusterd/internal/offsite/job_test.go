package offsite

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/parcel"
	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/store/snapshot"
	"github.com/clusterd/clusterd/unit"
)

const day = 24 * time.Hour

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a cluster with a repository in memory, which even keeps streams that were cut short.
type site struct {
	*testing.T
	job     Job
	key     *age.X25519Identity
	all     catalog
	content map[string][]byte // by snapshot
	parcels map[string][]byte // by keeper and image
}

func onSite(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, job: Job{Cluster: "ours", Epoch: 1}, content: map[string][]byte{}, parcels: map[string][]byte{}}
		s.newKey()
		test(s)
	})
}

func (s *site) newKey() {
	var err error
	//lint:ignore SA1019 ParseRecipients takes this kind of key
	s.key, err = age.GenerateX25519Identity()
	must(s.T, err)
	s.job.Keys = []string{s.key.Recipient().String()}
}

func (s *site) Files(context.Context) ([]restic.Snapshot, error) { return slices.Clone(s.all), nil }

func (s *site) StoreFile(_ context.Context, f restic.File, content []byte) (string, error) {
	id := rand.Text()
	s.all, s.content[id] = append(s.all, restic.Snapshot{ID: id, Time: time.Now(), Tags: append(f.Tags, "cluster="+f.Cluster)}), content
	return id, nil
}

func (s *site) StoreStream(ctx context.Context, f restic.File, write func(io.Writer) error) error {
	var content bytes.Buffer
	failed := write(&content)
	_, err := s.StoreFile(ctx, f, content.Bytes())
	return errors.Join(failed, err)
}

func (s *site) ReadFile(_ context.Context, id, _ string, read func(io.Reader) error) error {
	return read(bytes.NewReader(s.content[id]))
}

func (s *site) Forget(_ context.Context, ids []string) error {
	s.all = s.all.where(func(one restic.Snapshot) bool { return !slices.Contains(ids, one.ID) })
	return nil
}

// image is kept by machines whose names say what they send.
func (s *site) image(name string, keepers ...string) KeptImage {
	id := image.DigestOf([]byte(name))
	config := fmt.Appendf(nil, `{"architecture":%q,"os":"linux","rootfs":{"type":"layers","diff_ids":[%q]}}`, runtime.GOARCH, id)
	i := KeptImage{Image: Image{Name: name + "@" + image.DigestOf(config).String(), Architecture: runtime.GOARCH}}
	for _, keeper := range keepers {
		content := map[string]string{"whole": name, "cut": name, "damaged": strings.ToUpper(name)}[keeper]
		layers := []parcel.Layer{{DiffID: id, Bytes: int64(len(content)), Copy: func(w io.Writer) error { _, err := io.WriteString(w, content); return err }}}
		if keeper == "no layer" {
			layers = nil
		}
		var sent bytes.Buffer
		must(s.T, parcel.Write(&sent, parcel.Description{Documents: [][]byte{config}}, layers))
		if keeper == "cut" {
			sent.Truncate(sent.Len() - 1)
		}
		s.parcels[keeper+i.Name] = sent.Bytes()
		i.Keepers = append(i.Keepers, api.ImageSource{MachineName: api.MachineName{Hostname: keeper}})
	}
	return i
}

// backUp makes the next day's backup.
func (s *site) backUp(images ...KeptImage) error {
	<-time.After(day)
	var sealed bytes.Buffer
	must(s.T, s.job.encrypt(&sealed, func(w io.Writer) error {
		return backup.Write(w, backup.Keys{}, snapshot.Header{ID: s.job.Cluster}, slices.Values([]registry.Record{}))
	}))
	s.job.Registry, s.job.Images = sealed.Bytes(), images
	_, err := s.job.Run(s.Context(), s, func(_ context.Context, from api.ImageSource, i Image) (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(s.parcels[from.Hostname+i.Name])), nil
	})
	return err
}

func (s *site) has(backups, images int) {
	s.Helper()
	if got := len(s.all.tagged(registryTag)); got != backups || len(s.all)-got != images {
		s.Fatalf("want %d backups and %d images, got %v", backups, images, s.all)
	}
}

func (s *site) restore(id string) error {
	stored, err := Find(s.Context(), s, id, []age.Identity{s.key})
	if err != nil {
		return err
	}
	for _, i := range stored.Images {
		err = errors.Join(err, stored.ReadImage(s.Context(), i, i.Verify))
	}
	return err
}

func (s *site) fails(err error, words string) {
	s.Helper()
	if !strings.Contains(fmt.Sprint(err), words) {
		s.Fatalf("want %q, got %v", words, err)
	}
}

func TestImageIsStoredOnceForEachKey(t *testing.T) {
	onSite(t, func(s *site) {
		must(s.T, s.backUp(s.image("web", "whole"), s.image("db", "whole")))
		must(s.T, s.backUp(s.image("web"), s.image("db")))
		s.has(2, 2)
		s.all = s.all[1:] // somebody forgets an image
		s.fails(s.restore(""), "lacks it")
		must(s.T, errors.Join(s.backUp(s.image("web", "whole"), s.image("db")), s.restore("")))
		s.newKey()
		s.fails(s.restore(""), "doesn't decrypt")
		must(s.T, errors.Join(s.backUp(s.image("web", "whole")), s.restore("")))
		s.has(4, 3)
	})
}

func TestIncompleteImageNeverCounts(t *testing.T) {
	for _, fault := range []string{"cut", "damaged", "no layer"} {
		onSite(t, func(s *site) {
			s.job.Keep = unit.BackupKeep{Daily: 1}
			must(s.T, s.backUp())
			s.fails(s.backUp(s.image("web", fault)), "the cluster store is saved, but 1 of 1 images")
			s.has(2, 1)
			s.fails(s.restore(""), "lacks it")
			must(s.T, errors.Join(s.backUp(s.image("web", fault, "whole")), s.restore("")))
			s.has(2, 1)
		})
	}
}

func TestEveryKeptBackupCanBeRestored(t *testing.T) {
	onSite(t, func(s *site) {
		s.job.Keep = unit.BackupKeep{Daily: 3}
		for n := range 10 {
			must(s.T, s.backUp(s.image("db", "whole"), s.image(fmt.Sprint("web", n/2), "whole")))
			for _, kept := range s.all.tagged(registryTag) {
				must(s.T, s.restore(kept.ID))
			}
		}
		s.has(3, 3)
	})
}

func TestClustersThatShareARepository(t *testing.T) {
	onSite(t, func(s *site) {
		s.fails(s.restore(""), "no backup of a cluster")
		s.job.Keep = unit.BackupKeep{Daily: 1}
		must(s.T, s.backUp(s.image("web", "whole")))
		s.job.Epoch = 2 // it was restored, and has taken over
		must(s.T, errors.Join(s.backUp(s.image("web")), s.restore("")))
		s.has(2, 1)
		restored := s.all[2].ID
		for _, other := range []string{"ours", "theirs"} { // the lost site returns; another cluster
			s.job.Cluster, s.job.Epoch = other, 1
			must(s.T, errors.Join(s.backUp(), s.backUp(), s.restore(restored[:8])))
			s.fails(s.restore(""), "cluster ours, epoch 2: --backup-id "+restored[:8])
		}
		s.has(5, 1)
		s.fails(s.restore("0000"), "0 backups")
	})
}

func TestJobNamesWhatItSends(t *testing.T) {
	onSite(t, func(s *site) {
		var sent []string
		s.job.Progress = func(what string) { sent = append(sent, what) }
		for range 2 { // the second backup finds the image stored
			must(s.T, s.backUp(s.image("example.test/web", "whole")))
		}
		want := []string{"image 1 of 1, example.test/web", "the cluster store", "the cluster store"}
		if !slices.Equal(sent, want) {
			s.Errorf("got %q, want %q", sent, want)
		}
	})
}

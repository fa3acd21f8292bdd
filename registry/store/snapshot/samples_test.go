package snapshot

import (
	"archive/tar"
	"compress/gzip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/migrate"
)

func readSample(path string) (Cluster, error) {
	file, err := os.Open(path)
	if err != nil {
		return Cluster{}, err
	}
	defer file.Close()
	unpacked, err := gzip.NewReader(file)
	if err != nil {
		return Cluster{}, err
	}
	for archive := tar.NewReader(unpacked); ; {
		entry, err := archive.Next()
		if err != nil {
			return Cluster{}, err
		}
		if entry.Name == "root/sample/snapshot" {
			return Read(archive)
		}
	}
}

func TestSnapshotsOfReleasesAreReadInThePresentForm(t *testing.T) {
	paths, err := filepath.Glob("../../../functional/testdata/releases/*.tar.gz")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no samples: %v", err)
	}
	for _, path := range paths {
		c, err := readSample(path)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		if !reflect.DeepEqual(migrate.Records(c.Records), c.Records) {
			t.Errorf("%s: a second migration changes records", path)
		}
		for _, rec := range c.Records {
			if !strings.HasPrefix(rec.Key, registry.UnitsPrefix) {
				continue
			}
			u, err := registry.Decode[registry.Unit](rec)
			if err != nil || u.Number == 0 {
				t.Fatalf("%s: %s has no number: %v, %v", path, rec.Key, u, err)
			}
			if present := u.History[0]; present.Number != u.Number || present.File != u.File {
				t.Errorf("%s: the history of %s lacks its present version: %v", path, rec.Key, u)
			}
		}
	}
}

package snapshot

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
)

func example() Cluster {
	return Cluster{
		Header: Header{ID: "c1", Taken: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Revision: 9, Version: "v1", AwayLimit: time.Minute},
		Records: []registry.Record{
			{Key: "files/1", Value: []byte("[Service]\nExecStart=/bin/true\n"), Created: 2, Modified: 2},
			{Key: "units/a.service", Value: []byte{}, Created: 3, Modified: 9},
		},
	}
}

func written(t testing.TB, c Cluster) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := Write(&b, c.Header, slices.Values(c.Records)); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestReadsWhatItWrote(t *testing.T) {
	want := example()
	secret := want
	want.Records = slices.Insert(want.Records, 1, registry.Record{Key: registry.SecretKey("db"), Value: []byte("revision 1")})
	secret.Records = slices.Insert(slices.Clone(want.Records), 2, registry.Record{Key: registry.ReceiverKey("phone"), Value: []byte("secret")},
		registry.Record{Key: registry.SealedKey("db", 1), Value: []byte("secret")},
		registry.Record{Key: registry.TokensPrefix + "x", Value: []byte("secret")})
	got, err := Read(bytes.NewReader(written(t, secret)))
	if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v, %v\nwant %v without the token and what the secret says", got, err, want)
	}
}

func TestReadOfOtherFiles(t *testing.T) {
	whole := written(t, example())
	broken := bytes.Clone(whole)
	broken[len(broken)-6] ^= 1 // in the checksum
	for _, tt := range []struct{ name, file, want string }{
		{"an empty file", "", "not-saved-cluster"},
		{"a unit file", "[Service]\nExecStart=/bin/true\n", "not-saved-cluster-2"},
		{"one of a newer clusterd", "clusterd snapshot 2\nwhatever", "newer-clusterd-saved 2 1"},
		{"its first line alone", "clusterd snapshot 1\n", "its-end-is-missing"},
		{"one that is damaged", string(broken), "damaged-gzip"},
	} {
		if _, err := Read(strings.NewReader(tt.file)); !golden.Matches(t, err, tt.want) {
			t.Errorf("%s: %v\nwant %s", tt.name, err, tt.want)
		}
	}
	for n := range whole {
		if _, err := Read(bytes.NewReader(whole[:n])); err == nil {
			t.Errorf("%d of %d bytes are taken for all", n, len(whole))
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(written(f, example()))
	f.Add([]byte("clusterd snapshot 1\n"))
	f.Fuzz(func(t *testing.T, file []byte) {
		c, err := Read(bytes.NewReader(file))
		if err != nil {
			return // refusing is fine; panicking or hanging is not
		}
		again, err := Read(bytes.NewReader(written(t, c)))
		if err != nil || len(again.Records) > len(c.Records) {
			t.Fatalf("not the same after a round trip: %v", err)
		}
	})
}

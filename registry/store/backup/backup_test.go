package backup

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/snapshot"
)

func TestBackup(t *testing.T) {
	records := []registry.Record{{Key: "cluster/id", Value: []byte("c")}, {Key: "secrets/db/1", Value: []byte("sealed")}, {Key: "tokens/x", Value: []byte("t")}}
	keys := Keys{CAKey: []byte("very private"), KeyPrefix: "/clusterd/"}
	var plain bytes.Buffer
	if err := Write(&plain, keys, snapshot.Header{ID: "c1", Taken: time.Unix(1, 0)}, slices.Values(records)); err != nil {
		t.Fatal(err)
	}
	key, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	other, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	if _, err := Seal(&file, bytes.NewReader(plain.Bytes()), key.Recipient()); err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(file.Bytes(), keys.CAKey) {
		t.Error("the authority's key can be read")
	}
	got, err := Open(bytes.NewReader(file.Bytes()), key)
	if err != nil || got.ID != "c1" || len(got.Records) != 3 || string(got.Keys.CAKey) != "very private" {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := Seal(io.Discard, bytes.NewReader(plain.Bytes()[:plain.Len()-3]), key.Recipient()); err == nil {
		t.Error("half an answer is taken for a backup")
	}
	for what, test := range map[string]struct {
		file []byte
		by   age.Identity
		want string
	}{
		"another key":  {file.Bytes(), other, "doesnt-open"},
		"cut short":    {file.Bytes()[:file.Len()-1], key, "copy-or-save-it-again"},
		"altered":      {append(slices.Clone(file.Bytes()[:file.Len()-1]), file.Bytes()[file.Len()-1]^1), key, "copy-or-save-it-again-2"},
		"another file": {[]byte("[Service]\n"), key, "not-backup"},
		"nothing":      {nil, key, "not-backup-2"},
	} {
		if _, err := Open(bytes.NewReader(test.file), test.by); !golden.Matches(t, err, test.want) {
			t.Errorf("%s: got %v, want %q in it", what, err, test.want)
		}
	}
	// Wherever the content ends, the advice is there once.
	for size := bytes.IndexByte(plain.Bytes(), '\n') + 1; size < plain.Len(); size++ {
		var cut bytes.Buffer
		w, err := age.Encrypt(&cut, key.Recipient())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = w.Write(plain.Bytes()[:size]) // Close has any error
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(&cut, key); err == nil || strings.Count(err.Error(), ";") != 1 {
			t.Fatalf("cut after %d bytes: %v", size, err)
		}
	}
}

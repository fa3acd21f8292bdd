package server

import (
	"bytes"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// TestFilesComeWithAUnit: the files that come with a unit are stored before the unit,
// however many there are, and need not be sent twice.
func TestFilesComeWithAUnit(t *testing.T) {
	r := newRig(t)
	const own = "[Container]\nImage=a\nVolume=./conf:/conf:ro\n"
	files := []bundle.File{{Path: "conf", Mode: 0o755}}
	request := api.Apply{Files: map[unit.Hash][]byte{}}
	for i := range 15 {
		content := bytes.Repeat([]byte{byte(i)}, bundle.SizeMax)
		files = append(files, bundle.File{Path: "conf/" + string(rune('a'+i)), Mode: 0o644, Hash: unit.HashOf(content)})
		request.Files[unit.HashOf(content)] = content
	}
	text := bundle.Append([]byte(own), files)
	hash := unit.HashOf(text)
	request.Files[hash] = text
	request.Changes = []api.Change{{Name: "web.service", File: hash}}

	lacking := api.Apply{Files: map[unit.Hash][]byte{hash: text}, Changes: request.Changes}
	if _, err := r.client.Apply(r.ctx, lacking); err == nil || api.ExitCode(err) != api.ExitUsage || !golden.Matches(t, err, "which-comes web.service conf/a") {
		t.Errorf("without its files: %v", err)
	}
	if _, err := r.client.Apply(r.ctx, request); err != nil {
		t.Fatal(err)
	}
	for _, f := range files[1:] {
		if got, err := r.client.File(r.ctx, f.Hash); err != nil || !bytes.Equal(got, request.Files[f.Hash]) {
			t.Errorf("%s: %d bytes come back: %v", f.Path, len(got), err)
		}
	}
	lacking.Changes = []api.Change{{Name: "other.service", File: hash}}
	if _, err := r.client.Apply(r.ctx, lacking); err != nil {
		t.Errorf("what is stored was to be sent again: %v", err)
	}

	// Lost ones come back with the same text.
	r.write(registry.Op{Delete: registry.Single(registry.FileKey(files[1].Hash))})
	if _, err := r.client.Apply(r.ctx, request); err != nil {
		t.Fatal(err)
	}
	if _, err := r.client.File(r.ctx, files[1].Hash); err != nil {
		t.Errorf("a lost file: %v", err)
	}
}

func TestTooMuchBesideAUnit(t *testing.T) {
	r := newRig(t)
	content := make([]byte, bundle.SizeMax+1)
	text := bundle.Append([]byte("[Container]\nImage=a\nEnvironmentFile=a\n"), []bundle.File{{Path: "a", Mode: 0o644, Hash: unit.HashOf(content)}})
	_, err := r.client.Apply(r.ctx, api.Apply{
		Files:   map[unit.Hash][]byte{unit.HashOf(text): text, unit.HashOf(content): content},
		Changes: []api.Change{{Name: "web.service", File: unit.HashOf(text)}},
	})
	if api.ExitCode(err) != api.ExitUsage || !golden.Matches(t, err, "one-file-may-have-kib 512 8") {
		t.Errorf("one that is too large: %v", err)
	}
}

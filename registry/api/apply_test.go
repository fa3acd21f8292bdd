package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

func TestPartsOfAnApplyFitARequest(t *testing.T) {
	const wholeBytes, partBytes = 64 << 10, 16 << 10
	a := Apply{Files: map[unit.Hash][]byte{}}
	for u := range 7 { // too large only in base64
		var files []bundle.File
		for f := range 14 {
			content := bytes.Repeat([]byte{byte(u), byte(f)}, 256)
			a.Files[unit.HashOf(content)] = content
			files = append(files, bundle.File{Path: fmt.Sprintf("f%02d", f), Mode: 0o644, Hash: unit.HashOf(content)})
		}
		text := bundle.Append([]byte("[Service]\nExecStart=/bin/true\n"), files)
		a.Files[unit.HashOf(text)] = text
		a.Changes = append(a.Changes, Change{Name: unit.Name(fmt.Sprintf("u%d.service", u)), File: unit.HashOf(text)})
	}
	changes, files := 0, 0
	parts := a.parts(wholeBytes, partBytes)
	for _, part := range parts {
		changes, files = changes+len(part.Changes), files+len(part.Files)
		if body, err := json.Marshal(part); err != nil || len(body) > wholeBytes {
			t.Errorf("a part has %d bytes: %v", len(body), err)
		}
	}
	if len(parts) < 2 || changes != len(a.Changes) || files != len(a.Files) {
		t.Errorf("%d parts have %d changes and %d files", len(parts), changes, files)
	}
}

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

//test:slow it builds protoc-gen-go
func TestCheckNamesEachDifferenceAndChangesNothing(t *testing.T) {
	const head = `syntax = "proto3"; option go_package = "example.org/p";`
	root := t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.CopyFS(root, fstest.MapFS{
		"p/changed.proto": {Data: []byte(head + `import "p/same.proto"; message A { B b = 1; }`)},
		"p/same.proto":    {Data: []byte(head + "message B {}")},
		"p/edited.proto":  {Data: []byte(head)},
		"p/removed.proto": {Data: []byte(head)},
		"bin/other.proto": {Data: []byte("not ours")},
	}))
	must(run(t.Context(), root, false))
	must(run(t.Context(), root, true))

	for name, text := range map[string]string{"p/changed.proto": head, "p/edited.pb.go": "package p", "new.proto": head} {
		must(os.WriteFile(filepath.Join(root, name), []byte(text), 0o644))
	}
	must(os.Remove(filepath.Join(root, "p/removed.proto")))
	for range 2 { // a check that wrote would find less the second time
		err := run(t.Context(), root, true)
		if err == nil {
			t.Fatal("the check passes")
		}
		var named []string
		for line := range strings.Lines(err.Error()) {
			named = append(named, strings.Fields(line)[0])
		}
		if want := "new.pb.go p/changed.pb.go p/edited.pb.go p/removed.pb.go"; strings.Join(named, " ") != want {
			t.Errorf("want it to name %s, got:\n%v", want, err)
		}
	}
}

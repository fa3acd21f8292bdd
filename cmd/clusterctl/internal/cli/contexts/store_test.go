package contexts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func storeIn(home string) Store {
	return Open(func(name string) string { return map[string]string{"HOME": home}[name] })
}

func withMachine(name string) Context {
	return Context{Name: "prod", Cluster: "c1", Logins: map[registry.MachineID]machinecalls.Login{registry.MachineID(name): {Host: name}}}
}

func TestCommandsAtOnceLoseNoMachine(t *testing.T) {
	s := storeIn(t.TempDir())
	var all sync.WaitGroup
	for i := range 10 {
		all.Go(func() {
			c := withMachine(fmt.Sprint("m", i))
			if err := errors.Join(s.Save(c), s.Use("prod"), s.Remember(c, Memory{Last: c.Configured()[0]})); err != nil {
				t.Error(err)
			}
			if s.Recall(c).Last == "" {
				t.Error("a partial memory was read")
			}
		})
	}
	all.Wait()
	if c, err := s.Get("prod"); len(c.Logins) != 10 {
		t.Errorf("%v, %v", c.Logins, err)
	}
}

func TestSaveKeepsWhatAPersonWrote(t *testing.T) {
	for _, text := range []string{
		"# ours\n[Cluster]\nID=c1\nMachine=m1 ada@a\n",
		"[Cluster]\nID = c1\nMachine = m1\tada@a\n# no newline",
		"\ufeff[Cluster]\r\nID=c1\r\nMachine=m1 ada@a\r\n",
		"[Cluster]\nID=c1\nMachine=m1 ada@a\nMachine=m2 earlier\n",
	} {
		s, linked := storeIn(t.TempDir()), filepath.Join(t.TempDir(), "dotfile")
		must(t, errors.Join(s.CheckWritable(), os.WriteFile(linked, []byte(text), 0o600), os.Symlink(linked, s.file("prod"))))
		must(t, errors.Join(s.Save(withMachine("m2")), s.Save(withMachine("m2"))))
		if got, _ := os.ReadFile(linked); string(got) != strings.TrimSuffix(text, "\n")+"\nMachine=m2 ssh://m2\n" {
			t.Errorf("%q became %q", text, got)
		}
		if c, err := s.Get("prod"); strings.Join(c.Configured(), " ") != "ssh://ada@a ssh://m2" {
			t.Errorf("%q: %v, %v", text, c, err)
		}
	}
}

func TestSaveChangesNoFileThatItCannotMerge(t *testing.T) {
	for text, want := range map[string]string{
		"[Cluster]\nID=c2\nMachine=m1 a\n":   "another cluster's",
		"[Cluster]\nEndpoint=ssh://a\n":      "another cluster's",
		"[Cluster]\nID=c1\nMachine=root@a\n": "prod.conf:3: the value of Machine=",
		"[Cluster]\nID=c1\nMachine=m1 -x\n":  "prod.conf:3: ssh login",
		"[Cluster]\nID=c1 # ours\n":          "prod.conf:2: ID=",
		"[Other]\nID=c1\n":                   "prod.conf:2: [Other] ID= is unknown",
		"":                                   "neither Endpoint= nor Machine=",
	} {
		s := storeIn(t.TempDir())
		must(t, errors.Join(s.CheckWritable(), os.WriteFile(s.file("prod"), []byte(text), 0o600)))
		err := s.Save(withMachine("m2"))
		if got, _ := os.ReadFile(s.file("prod")); string(got) != text || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q became %q: %v; want %q", text, got, err, want)
		}
	}
}

func TestMemoryBelongsToItsConfiguration(t *testing.T) {
	s, ca := storeIn(t.TempDir()), filepath.Join(t.TempDir(), "ca")
	c := Context{Endpoints: []string{"https://a:1"}, CA: ca}
	remember := func() {
		must(t, s.Remember(c, Memory{Cluster: "c1"}))
		if s.Recall(c).Cluster != "c1" {
			t.Fatal("nothing was remembered")
		}
	}
	for name, change := range map[string]func() error{
		"another endpoint": func() error { c.Endpoints = []string{"https://b:1"}; return nil },
		"another CA":       func() error { return os.WriteFile(ca, []byte("new"), 0o600) },
		"a cut file":       func() error { return os.Truncate(s.memoryFile(c), 17) },
		"wrong types":      func() error { return os.WriteFile(s.memoryFile(c), []byte(`{"cluster":"c1","last":1}`), 0o600) },
		"forgotten twice":  func() error { return errors.Join(s.Forget(c), s.Forget(c)) },
	} {
		remember()
		must(t, change())
		if m := s.Recall(c); m.Cluster != "" {
			t.Errorf("%s: %+v", name, m)
		}
	}
}

func TestWithoutAHomeNothingIsWritten(t *testing.T) {
	t.Chdir(t.TempDir())
	s, c := storeIn(""), withMachine("m1")
	if name, err := s.Current(); name != Default || err != nil {
		t.Errorf("%q, %v", name, err)
	}
	for _, err := range []error{s.Save(c), s.Use(Default), s.CheckWritable(), s.Remember(c, Memory{})} {
		if !strings.Contains(fmt.Sprint(err), "HOME") {
			t.Errorf("the error names no fix: %v", err)
		}
	}
	if files, _ := os.ReadDir("."); len(files) > 0 {
		t.Error(files)
	}
}

func FuzzContext(f *testing.F) {
	f.Add("[Cluster]\nID=c1\nEndpoint=https://a:1, ssh://b\nCert=/my files/c\nKey=k\nCA=a\nMachine=m1 ada@[::1]:2?sudo\n")
	f.Fuzz(func(t *testing.T, text string) {
		c, err := parse("fuzz", []byte(text))
		if err != nil || strings.Contains(text, `\`) { // it continues a line
			return
		}
		if again, err := parse("fuzz", c.appendChanges(nil, Context{})); !reflect.DeepEqual(again, c) {
			t.Fatalf("%+v came back as %+v, %v", c, again, err)
		}
	})
}

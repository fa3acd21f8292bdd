package cmd_test

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var btrfsCommand = regexp.MustCompile(`\bbtrfs (-\S+ )*(sub|subvol|subvolume|fi|filesystem|scrub|balance|check|rescue|restore|property|qgroup|quota|device|replace|send|receive|inspect-internal)\b|\bbtrfsck\b`)

// textsOf returns what users may read of a file: a whole page, or the string literals of a program.
func textsOf(path string, content []byte) (texts []string) {
	if filepath.Ext(path) != ".go" {
		return []string{string(content)}
	}
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile(path, -1, len(content)), content, nil, 0)
	for {
		switch _, kind, text := s.Scan(); kind {
		case token.EOF:
			return texts
		case token.STRING:
			texts = append(texts, text)
		}
	}
}

// The pool's layout is private, and a wrong command there destroys data.
func TestNobodyIsToldToRunBtrfs(t *testing.T) {
	read := 0
	err := filepath.WalkDir("..", func(path string, e fs.DirEntry, err error) error {
		switch kind := filepath.Ext(path); {
		case err != nil:
			return err
		case e.IsDir() && strings.Contains(" .git bin functional testdata ", " "+e.Name()+" "):
			return fs.SkipDir
		case kind != ".go" && kind != ".md" && kind != ".html", strings.HasSuffix(path, "_test.go"):
			return nil
		}
		content, err := os.ReadFile(path)
		read++
		for _, text := range textsOf(path, content) {
			if command := btrfsCommand.FindString(text); command != "" {
				t.Errorf("%s names the command %q; offer a command of clusterctl instead", path, command)
			}
		}
		return err
	})
	if err != nil || read == 0 {
		t.Fatalf("read %d files: %v", read, err)
	}
}

package compose

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFind(t *testing.T) {
	for _, tt := range []struct {
		name, files, args string
		overlays          bool
		want, says        string // files and env files; a part of a note or the error
	}{
		{"a file of any name", "a/gitea.YML", "a/gitea.YML", false, "[a/gitea.YML] []", ""},
		{"a directory with its override", "a/compose.yaml a/compose.override.yml", "a", false, "[a/compose.yaml a/compose.override.yml] []", ""},
		{"a named file has no override", "a/compose.yaml a/compose.override.yml", "a/compose.yaml", false, "[a/compose.yaml] []", "a/compose.override.yml is not read"},
		{"the preferred name", "a/docker-compose.yml a/compose.yaml", "a", false, "[a/compose.yaml] []", "a/docker-compose.yml is not read"},
		{"units come first", "a/compose.yaml a/web.service", "a", false, "[] []", "a/compose.yaml is not read, since there are unit files"},
		{"a unit among the arguments", "compose.yaml web.service", "compose.yaml web.service", false, "[] []", ""},
		{"a directory without either", "a/b.yaml", "a", false, "[] []", ""},
		{"no argument", "compose.yaml", "", false, "[] []", ""},
		{"two projects", "a/compose.yaml b/compose.yaml", "a b", false, "", "are in two directories"},
		{"an overlay", "a/compose.yaml a/.env b/compose.override.yaml b/.env", "a b", true, "[a/compose.yaml b/compose.override.yaml] [a/.env b/.env]", ""},
		{"an overlay with nothing to read", "a/compose.yaml b/x", "a b", true, "", "b has no compose.yaml"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			var p Project
			for file := range strings.FieldsSeq(tt.files) {
				p.Files = append(p.Files, File{Path: file, Mode: 0o644})
			}
			if err := p.Write("."); err != nil {
				t.Fatal(err)
			}
			found, err := Find(strings.Fields(tt.args), tt.overlays)
			got, says := fmt.Sprint(found.Files, found.EnvFiles), strings.Join(found.Notes, "\n")
			if err != nil {
				got, says = "", err.Error()
			}
			if got != tt.want || !strings.Contains(says, tt.says) || tt.says == "" && says != "" {
				t.Errorf("got %s, %q; want %s, %q", got, says, tt.want, tt.says)
			}
		})
	}
}

func TestWrite(t *testing.T) {
	p := Project{Units: []Unit{{File: "a.container", Text: []byte("a")}}, Files: []File{{Path: "conf", Mode: fs.ModeDir | 0o750}, {Path: "conf/run", Mode: 0o777}}}
	dir := filepath.Join(t.TempDir(), "units")
	if err := p.Write(dir); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]fs.FileMode{"a.container": 0o644, "conf": fs.ModeDir | 0o750, "conf/run": 0o777} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode() != want {
			t.Errorf("%s: got %v, %v; want the mode %v", name, info, err, want)
		}
	}

	p.Units[0].Text = []byte("b")
	err := p.Write(dir)
	if text, _ := os.ReadFile(filepath.Join(dir, "a.container")); err == nil || string(text) != "a" {
		t.Errorf("a second Write returns %v, and leaves %q", err, text)
	}

	p.Files = append(p.Files, File{Path: "conf/run/below a file"})
	dir = filepath.Join(t.TempDir(), "units")
	err = p.Write(dir)
	if _, gone := os.Stat(dir); err == nil || gone == nil {
		t.Errorf("a Write that can't succeed returns %v, and its directory: %v", err, gone)
	}
}

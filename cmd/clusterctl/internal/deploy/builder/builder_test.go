package builder

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

// tree writes files, given as names and texts, into a new directory.
func tree(t *testing.T, files ...string) string {
	dir := t.TempDir()
	for i := 0; i < len(files); i += 2 {
		path := filepath.Join(dir, files[i])
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(files[i+1]), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func readIn(dir, settings string) (*Build, error) {
	return Read(filepath.Join(dir, "app.build"), []byte("[Build]\nImageTag=app\n"+settings), func(e unit.SyntaxError) unit.SyntaxError { return e })
}

func TestRead(t *testing.T) {
	dir := tree(t, "Dockerfile", "", "src/Containerfile", "", "src/Other", "")
	for settings, want := range map[string]string{
		"":               "DIR/Dockerfile in DIR []",
		"File=src/Other": "DIR/src/Other in DIR/src []",
		"File=src/Other\nSetWorkingDirectory=unit": "DIR/src/Other in DIR []",
		"SetWorkingDirectory=src":                  "DIR/src/Containerfile in DIR/src []",
		"File=Other\nSetWorkingDirectory=src":      "DIR/src/Other in DIR/src []",
		"BuildArg=A=1%% \"B=x y\"\nTarget=last":    `["--build-arg=A=1%" "--build-arg=B=x y" "--target=last"]`,
		"BuildArg=A":                               "app.build:3: BuildArg= has A without",
		"Label=a=%h":                               "app.build:3: Label= has a specifier",
		"Secret=id=x":                              "app.build:3: Secret= needs a name, and one file",
		"Volume=/a:/b":                             "app.build:3: Volume= is not supported",
		"ImageTag=other":                           "app.build:3: a second ImageTag=",
		"ImageTag=":                                "app.build:1: the image has no name",
		"File=Missing":                             "app.build:3: there is no local file DIR/Missing",
		"SetWorkingDirectory=https://example.org/": "is not a local directory",
		"[Service]\nWorkingDirectory=/src":         "app.build:4: WorkingDirectory= in [Service] has no effect",
	} {
		b, err := readIn(dir, settings+"\n")
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s in %s %q", b.file, b.context, b.flags)
		}
		if got = strings.ReplaceAll(got, dir, "DIR"); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", settings, got, want)
		}
	}
}

func TestHash(t *testing.T) {
	hash := func(settings, architecture string, files ...string) string {
		b, err := readIn(tree(t, append([]string{"Containerfile", "FROM scratch", "a/b/c", ""}, files...)...), settings)
		if err != nil {
			t.Fatal(err)
		}
		sum, err := b.Hash(architecture)
		if err != nil {
			t.Fatal(err)
		}
		return sum
	}
	if plain := hash("", "amd64"); plain == hash("", "arm64") || plain == hash("Target=x\n", "amd64") {
		t.Error("the architecture and the arguments must count")
	}
	for _, tt := range []struct {
		file, ignored string
		counts        bool
	}{
		{"a/b/c", "", true},
		{".git/HEAD", "", false},
		{"Containerfile", "*", true},
		{"a/b/c", "/a/", false},
		{"a/b/c", "b", true},
		{"a/b/c", "# comment\n**/c", false},
		{"a/b/c", "*\n!a/*/c", true},
		{"a/b/c", "*\n!a/*/d", false},
		{"a/b/c", "*\n!**c", true},
		{"a/b/c", "!a/b/c\na", false},
		{"a/b/c", "\ufeffa\r\n", false},
		{"a/b/c.log", "**.log", true}, // podman and buildah copy it
		{"c.log", "/**.log", true},
		{"a/b/c.log", "**/*.log", false},
		{"a/b/c.log", "*\n!**.log", true},
		{"a/b/c", "**b", false},
		{"a/b/c", "**", false},
		{"a/b/c", "**.", true},
		{"a/b/c", "*\n!**.go", false},
		{"a/b/c", "a\n!a[^x]b/c", true},
	} {
		if counts := hash("", "", ".dockerignore", tt.ignored) != hash("", "", ".dockerignore", tt.ignored, tt.file, "new"); counts != tt.counts {
			t.Errorf("%s with %q ignored: it counts: %v", tt.file, tt.ignored, counts)
		}
	}
	both := []string{".dockerignore", "a", ".containerignore", "b"}
	if hash("", "", both...) == hash("", "", append(both, "a/b/c", "new")...) {
		t.Error("a file that only one list excludes must count")
	}
}

const (
	failing = "#!/bin/sh\necho no daemon >&2; exit 1\n"
	saving  = "#!/bin/sh\nif [ $1 = save ]; then echo $4 >$3; fi\n"
)

func TestSave(t *testing.T) {
	for want, tools := range map[string][]string{
		"install docker, podman or buildah": nil,
		"docker: no daemon":                 {"docker", failing},
		"app:1\n from podman":               {"docker", failing, "podman", saving},
	} {
		t.Setenv("PATH", tree(t, tools...))
		archive, from, err := Save(t.Context(), "app:1")
		got := fmt.Sprint(err)
		if err == nil {
			text, _ := io.ReadAll(archive)
			archive.Close()
			got = string(text) + " from " + from
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// An image must not be recorded with the hash of other files than it has.
func TestRun_ContextChanges(t *testing.T) {
	t.Setenv("PATH", tree(t, "docker", failing, "podman", saving))
	b, err := readIn(tree(t, "Containerfile", ""), "")
	if err != nil {
		t.Fatal(err)
	}
	tool, err := b.Builder(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tool.Run(t.Context(), "amd64", "earlier", io.Discard); !strings.Contains(fmt.Sprint(err), "have changed") {
		t.Errorf("got %v", err)
	}
}

func TestOnlyExceptionsLeadIntoExcludedDirectories(t *testing.T) {
	for text, want := range map[string]bool{
		"": false, "!*.md": false, "!src/**": false, "!data/other/x": false, "!dat": false,
		"!data/db/x": true, "!*/*/x": true, "!**/x": true, "!da**x": true,
	} {
		list, err := parseIgnoreList("data\n" + text)
		if err != nil || list.mayIncludeBelow("data/db") != want {
			t.Errorf("%q: data/db must be entered: %t; error: %v", text, want, err)
		}
	}
}

func TestBadPatternNamesItsLine(t *testing.T) {
	for _, line := range []string{"a[", "a*[", "!"} {
		if _, err := parseIgnoreList("# [\n\n" + line); !strings.HasPrefix(fmt.Sprint(err), "3: "+line) {
			t.Errorf("%s: got %v", line, err)
		}
	}
}

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/functional/testutil/golden/script"
)

func TestWorkDir(t *testing.T) {
	for of, want := range map[string]string{"": "", "/": "/", "/srv/app": "/srv/app", "app": "/app", "./app/": "/app", "../app": "/app"} {
		if got := workDir(image.Config{WorkingDir: of}); got != want {
			t.Errorf("%q: %q, want %q", of, got, want)
		}
	}
}

// TestImageScripts runs the scripts of testdata/images with a registry that is up
// and nsrun-image next to nsrun.
func TestImageScripts(t *testing.T) {
	needsContainers(t)
	host := serveImages(t)
	bin := t.TempDir()
	buildAs(t, filepath.Join(bin, "nsrun-image"), "../nsrun-image")
	testscript.Run(t, testscript.Params{
		Dir: "testdata/images",
		Setup: func(e *testscript.Env) error {
			name, value, _ := strings.Cut(raceExit, "=")
			e.Setenv(name, value)
			e.Setenv("PATH", e.Getenv("PATH")+":"+bin)
			e.Setenv("HOST", host)
			e.Setenv("NSRUN_DIR", filepath.Join(e.WorkDir, "state"))
			e.Setenv("NSRUN_CONF", filepath.Join(e.WorkDir, "conf"))
			conf := fmt.Sprintf("[Registry docker.io]\nLocation=%s\n[Registry %[1]s]\nInsecure=plaintext\n", host)
			if err := os.MkdirAll(filepath.Join(e.WorkDir, "conf"), 0o755); err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(e.WorkDir, "conf/registries.conf"), []byte(conf), 0o600)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"exits": script.Exits, "message": script.Message("images", "warning")},
	})
}

package image

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// TestPullEnvironment: a pull knows clusterd's proxy and logins, unless it has its own.
func TestPullEnvironment(t *testing.T) {
	file := filepath.Join(t.TempDir(), "run", "pull.env")
	clusterds := []string{"PATH=/bin", "HTTPS_PROXY=http://me:secret@proxy:3128", "no_proxy=a,b", "DOCKER_AUTH_CONFIG={\n\"auths\": {}}", "HTTP_PROXY="}
	for _, row := range []struct {
		name string
		own  map[string]string
		want map[string]string
	}{
		{"nothing of its own", nil, map[string]string{"HTTPS_PROXY": "http://me:secret@proxy:3128", "no_proxy": "a,b", "DOCKER_AUTH_CONFIG": "{\n\"auths\": {}}"}},
		{"a proxy of its own", map[string]string{"http_proxy": "http://other"}, map[string]string{"http_proxy": "http://other", "HTTPS_PROXY": "", "no_proxy": "", "DOCKER_AUTH_CONFIG": "{\n\"auths\": {}}"}},
		{"no proxy, and that is meant", map[string]string{"HTTPS_PROXY": ""}, map[string]string{"HTTPS_PROXY": "", "no_proxy": ""}},
		{"logins of its own", map[string]string{"REGISTRY_AUTH_FILE": "/a"}, map[string]string{"REGISTRY_AUTH_FILE": "/a", "DOCKER_AUTH_CONFIG": "", "HTTPS_PROXY": "http://me:secret@proxy:3128"}},
	} {
		t.Run(row.name, func(t *testing.T) {
			for _, kind := range pullVariables() {
				for _, name := range kind {
					t.Setenv(name, "") // put back afterwards
					os.Unsetenv(name)
				}
			}
			for name, value := range row.own {
				os.Setenv(name, value)
			}
			must(t, errors.Join(SaveEnvironment(file, clusterds), LoadEnvironment(file)))
			for name, want := range row.want {
				if got := os.Getenv(name); got != want {
					t.Errorf("%s=%q, want %q", name, got, want)
				}
			}
		})
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	if err := errors.Join(SaveEnvironment(file, []string{"PATH=/bin"}), SaveEnvironment(file, nil), LoadEnvironment(file)); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a proxy that is no longer set is still there: %v", err)
	}
}

package main

import (
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	docker "github.com/clusterd/clusterd/unit/run"
)

func TestOnlyAnEmptyInputIsKeptOpen(t *testing.T) {
	for path, want := range map[string]error{os.DevNull: unix.EAGAIN, "/dev/zero": nil} {
		input, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		must(t, err)
		must(t, keepOpen(input))
		must(t, unix.SetNonblock(input, true))
		if n, err := unix.Read(input, make([]byte, 1)); err != want || n == 0 {
			t.Errorf("%s: read %d bytes, with %v; want %v, and no end", path, n, err, want)
		}
		must(t, unix.Close(input))
	}
}

func TestVariablesOfTheImageAreUnset(t *testing.T) {
	o := &runOptions{env: []string{"C=given"}}
	o.spec.Hostname, o.spec.Labels = "a", []string{"other=AB", docker.UnsetEnv + "A,C,D"}
	env, err := o.environment([]string{"A=1", "AB=2", "C=3", "PATH=/bin"})
	must(t, err)
	if want := []string{"AB=2", "PATH=/bin", "C=given", "container=docker", "HOSTNAME=a"}; !slices.Equal(env, want) {
		t.Errorf("got %q, want %q", env, want)
	}
}

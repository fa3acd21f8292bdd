package seal

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// sealedMark exists only in a sealed namespace. A variable would not do: tests start their own
// program again with an environment of their choice.
const sealedMark = "/run/sealed-tests"

// nowhere is a directory that does not exist, and that even root can't make.
const nowhere = "/proc/sealed-tests"

// Process seals this test program and its children, or exits. It starts the program again, so it
// comes first in TestMain. commands are the names under which testscript runs the program; such
// a run has inherited the seal.
func Process(commands ...string) {
	if exists(sealedMark) || slices.Contains(commands, filepath.Base(os.Args[0])) {
		return
	}
	exitOn(replaceEnvironment(nowhere))
	exitOn(hideHost())
}

// deadEnd is the configuration for a clusterctl that is given neither a lab nor an endpoint. The
// empty values take back those of /etc/clusterd/clusterctl.conf.
const deadEnd = "[Cluster]\nEndpoint=unix://" + nowhere + "/clusterd.sock\nCert=\nKey=\nCA=\nName=\n"

// Clients runs the tests, and returns their exit code. A clusterctl or fleetctl that inherits
// their environment reaches only the lab or the endpoint that a test names.
func Clients(m *testing.M) int {
	if !flag.Parsed() { // a second time would undo what TestMain has set
		flag.Parse()
	}
	kept := []string{"CLUSTERD_BIN", "CLUSTERD_IMAGES", "CLUSTERD_BENCH_"} // settings of the tests themselves
	if flag.Lookup("test.bench").Value.String() != "" {
		kept = append(kept, "CLUSTERD_LAB") // benchmarks derive the name of their own lab from it
	}
	dir, err := os.MkdirTemp("", "sealed-tests")
	exitOn(err)
	defer os.RemoveAll(dir)
	exitOn(replaceEnvironment(dir, kept...))
	exitOn(os.Setenv("FLEETCTL_ENDPOINT", "unix://"+nowhere+"/fleet.sock"))
	exitOn(os.MkdirAll(dir+"/config/clusterctl", 0o700))
	exitOn(os.WriteFile(dir+"/config/clusterctl/config", []byte(deadEnd), 0o600))
	return m.Run()
}

// replaceEnvironment removes the variables of our programs, except those with a prefix in kept,
// and moves the user's configuration and state to dir.
func replaceEnvironment(dir string, kept ...string) error {
	prefixes := []string{"CLUSTERCTL", "CLUSTERD", "COMPOSE", "FLEETCTL", "NSRUN", "SUDO"}
	var errs []error
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		prefix, _, _ := strings.Cut(name, "_")
		isKept := slices.ContainsFunc(kept, func(k string) bool { return strings.HasPrefix(name, k) })
		if slices.Contains(prefixes, prefix) && !isKept {
			errs = append(errs, os.Unsetenv(name))
		}
	}
	// Tests that build a program still need the settings of go env -w, such as the module proxy.
	if config, err := os.UserConfigDir(); err == nil && os.Getenv("GOENV") == "" {
		errs = append(errs, os.Setenv("GOENV", config+"/go/env"))
	}
	errs = append(errs, os.Setenv("XDG_CONFIG_HOME", dir+"/config"))
	errs = append(errs, os.Setenv("XDG_STATE_HOME", dir+"/state"))
	return errors.Join(errs...)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "seal the tests from this host:", err)
		os.Exit(1)
	}
}

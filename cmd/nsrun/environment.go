package main

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/unit/container/envfile"
	docker "github.com/clusterd/clusterd/unit/run"
)

const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// environment puts the variables together: ours if asked for, the image's, then
// files, then flags.
func (o *runOptions) environment(image []string) ([]string, error) {
	var env []string
	if o.envHost {
		for _, entry := range os.Environ() {
			if name, value, _ := strings.Cut(entry, "="); !isOwnVariable(name) {
				env = runtime.SetEnv(env, name, value)
			}
		}
	}
	var unset []string
	for _, label := range o.spec.Labels {
		if names, ok := strings.CutPrefix(label, docker.UnsetEnv); ok {
			unset = strings.Split(names, ",")
		}
	}
	for _, entry := range image {
		if name, value, _ := strings.Cut(entry, "="); !slices.Contains(unset, name) {
			env = runtime.SetEnv(env, name, value)
		}
	}
	env, err := givenEnv(env, o.envFiles, o.env)
	if err != nil {
		return nil, err
	}
	if !runtime.HasEnv(env, "PATH") {
		env = runtime.SetEnv(env, "PATH", defaultPath)
	}
	if !runtime.HasEnv(env, "container") {
		env = runtime.SetEnv(env, "container", "docker") // every program that checks knows this value, systemd-detect-virt too
	}
	if !runtime.HasEnv(env, "HOSTNAME") {
		name := o.spec.Hostname
		if name == "" {
			name = o.spec.ID[:12]
		}
		env = runtime.SetEnv(env, "HOSTNAME", name)
	}
	return env, nil
}

// givenEnv puts over env what --env-file and --env say.
func givenEnv(env, files, flags []string) ([]string, error) {
	set := func(entry string) {
		name, value, ok := strings.Cut(entry, "=")
		if !ok {
			if value, ok = os.LookupEnv(name); !ok {
				return
			}
		}
		env = runtime.SetEnv(env, name, value)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("--env-file: %w", err)
		}
		entries, err := envfile.Docker(string(data))
		if err != nil {
			return nil, usageError{fmt.Errorf("--env-file=%s: %w", file, err)}
		}
		for _, entry := range entries {
			set(entry)
		}
	}
	for _, entry := range flags {
		if entry == "" || entry[0] == '=' {
			return nil, usageError{fmt.Errorf("--env=%s: a variable needs a name", entry)}
		}
		set(entry)
	}
	return env, nil
}

// isOwnVariable says whether systemd means a variable for this process, not for what it
// starts.
func isOwnVariable(name string) bool {
	switch name {
	case "INVOCATION_ID", "JOURNAL_STREAM", "MAINPID", "MANAGERPID", "NOTIFY_SOCKET", "SYSTEMD_EXEC_PID":
		return true
	}
	return strings.HasPrefix(name, "LISTEN_") || strings.HasPrefix(name, "WATCHDOG_") || strings.HasPrefix(name, "NSRUN_")
}

package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/continuity"
	"github.com/clusterd/clusterd/unit/container/health"
	docker "github.com/clusterd/clusterd/unit/run"
)

// runOptions is what the flags of run say.
type runOptions struct {
	continuity continuity.Settings // of the unit that nsrun runs in

	spec       runtime.Spec
	systemd    string // --systemd
	env        []string
	envFiles   []string
	entrypoint []string // nil: the image's
	envHost    bool
	volumes    []string
	tmpfs      []string
	mountings  []string
	devices    []string
	cdiNames   []string // - in front: optional
	shmSize    string
	sysctls    []string
	secrets    []string
	hosts      []string
	zone       string
	networking networkOptions
	notify     string
	userns     string
	stopAfter  time.Duration
	pull       string
	wanted     image.Platform // platform, read
	pinned     bool
	explain    bool
	detach     bool
	replace    bool

	volumesFrom   []string
	readOnlyTmpfs bool
	cidFile       string
	platform      string
	quiet         bool

	health   health.Check
	noHealth bool

	volumesOfImage map[string]struct{}
	notes          []string // for the author of the flags
}

// runFlags are what the flags of run do. Package unit/run has a row
// for each, with its name and purpose.
func runFlags(o *runOptions) []flag {
	s := &o.spec
	return slices.Concat(networkFlags(o), healthFlags(o), secretFlags(o), podFlags(o), []flag{
		{long: "name", text: text(&s.Name)},
		{long: "rm", set: boolean(&s.Remove)},
		{long: "replace", set: boolean(&o.replace)},
		{long: "rootfs", text: text(&s.RootFS)},
		{long: "pull", text: text(&o.pull)},
		{long: "require-digest", set: boolean(&o.pinned)},
		{long: "platform", text: text(&o.platform)},
		{long: "quiet", set: boolean(&o.quiet)},
		{long: "label", text: list(&s.Labels)},
		{long: "label-file", text: o.labelFile},
		{long: "annotation", text: annotation(&s.Labels)},
		{long: "cidfile", text: text(&o.cidFile)},
		{long: "hostname", text: text(&s.Hostname)},

		{long: "entrypoint", text: func(v string) error {
			o.entrypoint = []string{}
			if v != "" {
				o.entrypoint = append(o.entrypoint, v)
			}
			return nil
		}},
		{long: "workdir", text: text(&s.WorkDir)},
		{long: "user", text: text(&s.User)},
		{long: "group-add", text: list(&s.Groups)},
		{long: "env", text: list(&o.env)},
		{long: "env-file", text: list(&o.envFiles)},
		{long: "env-host", set: boolean(&o.envHost)},
		{long: "tz", text: text(&o.zone)},
		{long: "init", set: boolean(&s.Init)},
		{long: "interactive", set: boolean(&s.Stdin)},
		{long: "tty", set: boolean(&s.TTY)},
		{long: "detach", set: boolean(&o.detach)},
		{long: "stop-signal", text: text(&s.StopSignal)},
		{long: "stop-timeout", text: o.stopTimeout},
		{long: "sdnotify", text: text(&o.notify)},

		{long: "volume", text: list(&o.volumes)},
		{long: "mount", text: list(&o.mountings)},
		{long: "volumes-from", text: list(&o.volumesFrom)},
		{long: "tmpfs", text: list(&o.tmpfs)},
		{long: "read-only", set: boolean(&s.ReadOnly)},
		{long: "read-only-tmpfs", set: boolean(&o.readOnlyTmpfs)},
		{long: "shm-size", text: text(&o.shmSize)},
		{long: "device", text: list(&o.devices)},
		{long: "gpus", text: o.gpus},
		{long: "dns", text: list(&s.Names.Servers)},
		{long: "dns-search", text: list(&s.Names.Search)},
		{long: "dns-option", text: list(&s.Names.Options)},

		{long: "cap-add", text: list(&s.CapAdd)},
		{long: "cap-drop", text: list(&s.CapDrop)},
		{long: "security-opt", text: securityOpt(s)},
		{long: "userns", text: text(&o.userns)},
		{long: "sysctl", text: list(&o.sysctls)},
		{long: "ipc", text: o.ipc},
		{long: "uts", text: o.uts},
		{long: "cgroupns", text: o.cgroupns},
		{long: "systemd", text: text(&o.systemd)},
		{long: "ulimit", text: o.ulimit},
		{long: "oom-score-adj", text: o.oomScore},
		{long: "explain", set: boolean(&o.explain)},

		// Accepted when they ask for what happens anyway; package unit/run judges that.
		{long: "attach", text: ignored},
		{long: "pid", text: ignored},
		{long: "restart", text: ignored},
		{long: "log-driver", text: ignored},
		{long: "log-opt", text: ignored},
		{long: "cgroups", text: ignored},
		{long: "conmon-pidfile", text: ignored},
		{long: "runtime", text: o.otherRuntime},
		{long: "disable-content-trust", set: func(bool) {}},
	})
}

// ofRun finds a flag of run: what it does here, with all that package unit/run
// knows of it; or why it is not done.
func ofRun(flags []flag, name string) *flag {
	row := docker.Find(name)
	if row == nil {
		return named(flags, name)
	}
	f := flag{why: row.Why, takes: row.Value != ""}
	if row.Fix != "" {
		f.why += "; " + row.Fix
	}
	if does := named(flags, row.Name); does != nil {
		f = *does
	}
	f.long, f.short, f.judge = row.Name, row.Short, row.Check
	if does := os.Getenv(docker.SystemdDoes); row.Setting != "" && does != "" {
		f.why = ""
		f.judge = func(r docker.Reader, value string) error {
			if row.IsDelegated(does, value) {
				return nil
			}
			return row.Judge(r, value)
		}
		if f.text == nil && f.takes {
			f.text = ignored
		}
		if f.set == nil {
			f.set = func(bool) {}
		}
	}
	f.arg, f.about = cmp.Or(f.arg, row.Value), cmp.Or(f.about, row.About)
	return &f
}

// flagsOfRun are those that help shows: what does something here.
func flagsOfRun() (all []flag) {
	flags := runFlags(&runOptions{})
	for i := range docker.Flags {
		row := &docker.Flags[i]
		systemds := row.Setting != "" && row.Check != nil // it may only ask for what happens anyway
		if f := ofRun(flags, row.Name); f.why == "" && !systemds {
			all = append(all, *f)
		}
	}
	return all
}

// annotation reads one for list.
func annotation(at *[]string) func(string) error {
	return func(v string) error {
		if strings.IndexByte(v, '=') < 1 {
			return fmt.Errorf("%s: write NAME=VALUE", v)
		}
		*at = append(*at, v)
		return nil
	}
}

// stopTimeout reads --stop-timeout, where zero means at once.
func (o *runOptions) stopTimeout(v string) error {
	err := seconds(&o.stopAfter)(v)
	if o.stopAfter == 0 {
		o.stopAfter = 1 // zero stands for the default
	}
	return err
}

// parseRun reads the flags of run.
func parseRun(o *runOptions, args []string) (rest []string, err error) {
	flags := runFlags(o)
	rest, err = parseBy(func(name string) *flag { return ofRun(flags, name) }, docker.Names(), args, false)
	switch {
	case err != nil || !o.detach:
	case !runtime.HandedOver():
		err = usageError{errors.New("-d: a container stays with the program that started it; in a unit make it the only ExecStart=, with Type=notify; in a shell: systemd-run nsrun run …")}
	default:
		o.notes = append(o.notes, "--detach: the container stays with its unit, which ends with it")
	}
	if err == nil && o.replace && o.spec.Name == "" {
		err = usageError{errors.New("--replace: needs --name, which says what to replace")}
	}
	return rest, err
}

package main

import (
	"errors"
	"fmt"
	"text/tabwriter"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/cmd/release"
)

// version prints name and version, and nothing else; with a
// template, the fields of docker version.
func (a *app) version(args []string) error {
	format, rest, err := onlyFormat(args)
	if err != nil || len(rest) > 0 {
		return errors.Join(err, tooMany(rest))
	}
	if format == "" {
		fmt.Fprintf(a.stdout, "%s %s\n", "nsrun", release.Version())
		return nil
	}
	part := object{{"Version", release.Version()}, {"Os", "linux"}, {"KernelVersion", kernel()}}
	return a.printOne(format, object{{"Client", part}, {"Server", part}})
}

// onlyFormat reads --format, the only flag of some verbs.
func onlyFormat(args []string) (format string, rest []string, err error) {
	rest, err = parse(formatFlags(&format), args, true)
	return format, rest, err
}

func kernel() string {
	var uts unix.Utsname
	unix.Uname(&uts) // fails for a bad address only
	return unix.ByteSliceToString(uts.Release[:])
}

// printInfo prints by a template what docker info tells, as far as it applies here.
func (con *console) printInfo(format string, all []*runtime.Container, running int) error {
	return con.printOne(format, object{
		{"ServerVersion", release.Version()}, {"Containers", len(all)}, {"ContainersRunning", running}, {"ContainersPaused", 0},
		{"ContainersStopped", len(all) - running}, {"Driver", "overlay2"}, {"LoggingDriver", "journald"}, {"CgroupDriver", "systemd"},
		{"KernelVersion", kernel()}, {"OSType", "linux"}, {"DefaultRuntime", "nsrun"},
	})
}

func (a *app) info(args []string) error {
	format, rest, err := onlyFormat(args)
	if err != nil || len(rest) > 0 {
		return errors.Join(err, tooMany(rest))
	}
	if format == "{{json .Features}}" { // for clusterctl doctor; too slow to be part of every template
		return a.printOne(format, object{{"Features", a.dir.Features()}})
	}
	h := runtime.InspectHost()
	all, err := a.dir.List()
	if err != nil {
		return err
	}
	running := 0
	for _, c := range all {
		if c.Running() {
			running++
		}
	}
	if format != "" {
		return a.printInfo(format, all, running)
	}
	ids := "a range of 65536 per container, from 524288 up"
	if !h.Root {
		ids = "one, the caller's own (no root)"
	}
	fmt.Fprintf(a.stdout, "Version: %s\nContainers: %d\n Running: %d\n Stopped: %d\nKernel: %s\nNetworks: %s\nIds: %s\n",
		release.Version(), len(all), running, len(all)-running, kernel(), describeNetworkKinds(h), ids)
	return a.features()
}

// features prints what this machine can do, and what is done where it can't.
func (a *app) features() error {
	w := tabwriter.NewWriter(a.stdout, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "\nTRIED OUT\tWORKS\tINSTEAD, OR WHICH")
	for _, f := range a.dir.Features() {
		works := "no"
		if f.Works {
			works = "yes"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", f.Name, works, f.Note)
	}
	return w.Flush()
}

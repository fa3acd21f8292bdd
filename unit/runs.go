package unit

import (
	"path"
	"slices"
	"strings"

	docker "github.com/clusterd/clusterd/unit/run"
	"github.com/clusterd/clusterd/unit/run/shell"
)

// Runs reads the containers that a service's commands run with docker, nsrun or podman, whether directly
// or through a shell or a wrapper.
type Runs struct{ file *File }

// RunsOf returns the container runs in a service's file.
func RunsOf(f *File) Runs { return Runs{file: f} }

// containerRun is one docker run of a service.
type containerRun struct {
	shell.Call // its Args follow the word run
	key        string
	setting    Value
	// isIndirect says that it is not the setting's first program: a shell or a wrapper starts it.
	isIndirect bool
	// hasOpenFlags says that a variable stood among its flags. It may have any mount, or even the image.
	hasOpenFlags bool
}

// runtime is docker, nsrun or podman.
func (r containerRun) runtime() string { return path.Base(r.Program) }

// inSettings returns the runs in the commands of some keys of [Service], as far as the text shows them.
func (rs Runs) inSettings(keys ...string) (all []containerRun) {
	for _, key := range keys {
		for _, v := range rs.file.Values("Service", key) {
			for _, r := range runsIn(v.Text) {
				r.key = key
				r.setting = v
				all = append(all, r)
			}
		}
	}
	return all
}

// runsIn returns the runs of one command, without their keys and settings.
func runsIn(command string) (all []containerRun) {
	if program, args := startsContainer(command); program != "" {
		_, argv, _ := SplitCommand(command) // startsContainer has split it
		return []containerRun{{Call: shell.Call{Program: argv[0], Args: args}}}
	}
	for _, call := range shell.Calls(command) {
		if args, isRun := runArguments(withoutOptions(call.Args)); isRun {
			call.Args = withoutFlagVariables(args)
			all = append(all, containerRun{Call: call, isIndirect: true, hasOpenFlags: len(call.Args) < len(args)})
		}
	}
	return all
}

// withoutFlagVariables drops the variables that stand among the flags of a run, so that the flags after
// them are seen. A variable may also be the image, so an image must follow: a name with a slash or a tag.
func withoutFlagVariables(args []string) []string {
	var kept []string
	for todo := args; ; {
		allKnown := true
		rest := flagsOf(todo, func(f *docker.Flag, _ docker.Given) { allKnown = allKnown && f != nil })
		if len(rest) == 0 || !allKnown {
			return args
		}
		kept = append(kept, todo[:len(todo)-len(rest)]...)
		word := rest[0]
		switch {
		case strings.ContainsAny(word, "/:") && strings.IndexAny(word, "/.") != 0:
			return append(kept, rest...)
		case !strings.HasPrefix(word, "$"):
			return args
		}
		todo = rest[1:]
	}
}

// isMainOfService says whether systemd starts a run itself, and makes its container the main process.
func (rs Runs) isMainOfService(r containerRun) bool {
	return r.key == "ExecStart" && !r.isIndirect && rs.file.ContainerType(r.Args) != "oneshot"
}

// values returns the values of one of the run's flags.
func (r containerRun) values(flag string) (values []string) {
	flagsOf(r.Args, func(f *docker.Flag, g docker.Given) {
		if f != nil && f.Name == flag {
			values = append(values, g.Value)
		}
	})
	return values
}

// PublishesAllIndirectly says whether a shell or a wrapper starts a container with --publish-all.
func (rs Runs) PublishesAllIndirectly() bool {
	return slices.ContainsFunc(rs.IndirectFlags("publish-all"), isNotOff)
}

// IndirectFlags is [File.RunFlags] for the containers that a shell or a wrapper starts.
func (rs Runs) IndirectFlags(flag string) (values []string) {
	isDirect := func(r containerRun) bool { return !r.isIndirect }
	for _, r := range slices.DeleteFunc(rs.inSettings("ExecStartPre", "ExecStart", "ExecStartPost"), isDirect) {
		values = append(values, r.values(flag)...)
	}
	return values
}

// main returns the last run of ExecStart=. A script has mostly prepared for that one with the others.
// It is the zero value if there is none.
func (rs Runs) main() containerRun {
	v, _ := rs.file.Last("Service", "ExecStart")
	runs := runsIn(v.Text)
	if len(runs) == 0 {
		return containerRun{}
	}
	return runs[len(runs)-1]
}

// IsScripted says whether ExecStart= starts a container through a shell or a wrapper.
func (rs Runs) IsScripted() bool { return rs.main().isIndirect }

// MainImage is the image that ExecStart= runs; empty if only a machine knows it.
func (f *File) MainImage(n Name) string {
	r := RunsOf(f).main()
	if r.hasOpenFlags {
		return ""
	}
	return knownImage(n, flagsOf(r.Args, func(*docker.Flag, docker.Given) {}))
}

// MainFlags is [File.RunFlags]. If a shell or a wrapper starts the main container, it has that one's flags.
func (rs Runs) MainFlags(flag string) []string {
	if r := rs.main(); r.isIndirect {
		return r.values(flag)
	}
	return rs.file.RunFlags(flag)
}

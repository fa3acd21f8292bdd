package unit

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
	docker "github.com/clusterd/clusterd/unit/run"
)

// A container stays in its unit's cgroup, so a flag such as --memory is enforced by a setting of the
// unit. For a container that a shell or a oneshot starts, the setting is derived from the text here. The
// text may not show every container, nor the value that a variable will have. So nsrun is told exactly
// which flags and values the unit enforces, and refuses all others: no container runs without its limit.

// Delegation is what systemd does for the flags of a service's containers. It leaves out a container
// that is the service's main process, for which see [docker.Settings].
type Delegation struct {
	Settings []DelegatedSetting // that the unit lacks
	Accepted []string           // for [docker.SystemdDoes]
	Program  string             // of the first run in ExecStart= with an accepted flag, as it is written

	refusals []refusedFlag
}

// DelegatedSetting is a line of [Service] that stands for a flag. Its Line is that of the command.
type DelegatedSetting struct {
	Key string
	Value
}

// refusedFlag is a flag with which nsrun will not start a container.
type refusedFlag struct {
	run       containerRun
	what, fix string
}

// Delegation looks at the runs whose program, as it is written, passes isNsrun.
func (rs Runs) Delegation(isNsrun func(program string) bool) Delegation {
	var d Delegation
	for _, r := range rs.inSettings("ExecStart", "ExecStartPre", "ExecStartPost") { // only the first decides the settings
		if !rs.isMainOfService(r) && isNsrun(r.Program) {
			d.add(rs.file, r)
		}
	}
	return d
}

// anyRuntime is for a caller that doesn't know the machine.
func anyRuntime(string) bool { return true }

// add handles the flags of one run.
func (d *Delegation) add(f *File, r containerRun) {
	var settings []DelegatedSetting
	var accepted []string
	refusals := len(d.refusals)
	convert := docker.Settings{
		Set: func(key, text string) {
			if _, isOwn := f.Last("Service", key); !isOwn {
				settings = append(settings, DelegatedSetting{key, Value{Text: text, Line: r.setting.Line}})
			}
		},
		Refuse: func(g docker.Given, why, fix string) { d.refuse(r, g.As+": "+excerpt(g.Value)+" "+why, fix) },
		Note:   func(string, string) {},
	}
	flagsOf(r.Args, func(flag *docker.Flag, g docker.Given) {
		if flag == nil || flag.Setting == "" {
			return
		}
		g.Value = RunsOf(f).resolve(r, g.Value)
		if entry := d.addFlag(f, r, flag, g, &convert); entry != "" {
			accepted = append(accepted, entry)
		}
	})
	convert.Finish()
	d.refuseConflicts(r, settings)
	if len(d.refusals) > refusals {
		return
	}
	settings = slices.DeleteFunc(settings, func(s DelegatedSetting) bool { return len(textsOf(d.Settings, s.Key)) > 0 })
	d.Settings = append(d.Settings, settings...)
	for _, entry := range accepted {
		d.Accepted = appendNew(d.Accepted, entry)
		if d.Program == "" && r.key == "ExecStart" {
			d.Program = r.Program
		}
	}
}

// addFlag gives a flag to convert, and returns its entry in Accepted; empty if it gets none.
func (d *Delegation) addFlag(
	f *File, r containerRun, flag *docker.Flag, g docker.Given, convert *docker.Settings,
) string {
	refusal := flag.Judge(docker.Reader{}, g.Value)
	if refusal == nil { // nsrun does it itself
		return ""
	}
	_, isOwn := f.Last("Service", flag.Setting)
	isOpen := strings.ContainsAny(g.Value, "$\n")
	isLog := strings.HasPrefix(flag.Name, "log-")
	entry := docker.Accepting(flag, g.Value)
	maySet := r.key == "ExecStart" && (flag.Name != "restart" || !f.IsOneshot()) // systemd doesn't restart a oneshot
	switch {
	case r.UsesSudo:
		d.refuse(r, g.As+": under sudo, the unit can't enforce it", "take sudo and User= out")
	case isOwn, isLog && (isOpen || !maySet):
		if flag.Name == "memory" { // --memory-swap includes it
			convert.Memory, _ = docker.ParseSize(g.Value)
		}
		return flag.Name
	case !maySet && slices.Contains(d.Accepted, entry):
	case !maySet:
		what, fix := suggest.Split(fmt.Errorf("%s: %w", g.As, refusal))
		d.refuse(r, what, fix)
	case isOpen:
		d.refuse(r, g.As+": its value is known only when the unit has started",
			"write the value itself, or put "+flag.Setting+"= into the unit")
	case isLog: // its value may have blanks, and limits nothing
		convert.Add(flag, g)
		return flag.Name
	default:
		convert.Add(flag, g)
		return entry
	}
	return ""
}

func (d *Delegation) refuse(r containerRun, what, fix string) {
	d.refusals = append(d.refusals, refusedFlag{r, what, fix})
}

// refuseConflicts compares a run's settings with those of earlier runs.
func (d *Delegation) refuseConflicts(r containerRun, settings []DelegatedSetting) {
	for _, s := range settings {
		earlier := textsOf(d.Settings, s.Key)
		if len(earlier) > 0 && !slices.Equal(earlier, textsOf(settings, s.Key)) {
			const format = "its containers ask for %s=%s and %s, but share the unit's setting"
			d.refuse(r, fmt.Sprintf(format, s.Key, earlier[0], s.Text),
				"put one "+s.Key+"= for all of them into the unit, or give each a unit of its own")
			return
		}
	}
}

func textsOf(settings []DelegatedSetting, key string) (texts []string) {
	for _, s := range settings {
		if s.Key == key {
			texts = append(texts, s.Text)
		}
	}
	return texts
}

// resolve replaces the variables that the run's script or Environment= sets.
func (rs Runs) resolve(r containerRun, value string) string {
	return os.Expand(strings.ReplaceAll(value, "$$", "$"), func(name string) string {
		if assigned, ok := r.Variables[name]; ok {
			return assigned
		}
		return serviceVariable(rs.file, name)
	})
}

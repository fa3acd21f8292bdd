package surge

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// Derive returns the file of name.StandIn(), given the unit's file as the registry has it. The
// error says why two copies can't run on one machine, in a clause such as "a job must run only once".
func Derive(name unit.Name, src []byte) ([]byte, error) {
	loaded, err := container.Load(name, src)
	if err != nil {
		return nil, err
	}
	if err := exclusive(name, loaded.File); err != nil {
		return nil, err
	}
	own, bundled := bundle.Cut(src)
	d := deriver{name: name, onNetwork: len(loaded.File.Memberships(name)) > 0}
	if d.containers, err = containerNames(name, loaded.File); err != nil {
		return nil, err
	}
	text := container.Rewrite(own, d.setting)
	text = bundle.Append(append(text, d.trailer(slices.Contains(loaded.File.Sections(), "X-"+container.Section))...), bundled)
	if d.err != nil {
		return nil, d.err
	}
	return text, d.check(text)
}

// exclusive names something that only one copy on a machine can have. It adds to
// [unit.File.WhyNotTwice] what doesn't keep a unit from starting first in a move.
func exclusive(name unit.Name, f *unit.File) error {
	o, err := f.Options(name)
	if err != nil {
		return err
	}
	if why, _ := f.WhyNotTwice(name, &o); why != "" {
		return errors.New(why)
	}
	for _, key := range []string{"RuntimeDirectory", "PIDFile", "BusName", "Sockets"} {
		if _, has := f.Last("Service", key); has {
			return fmt.Errorf("two instances would share its %s=", key)
		}
	}
	for _, flag := range []string{"ip", "ip6", "mac-address", "pod", "cidfile"} {
		if len(f.RunFlags(flag)) > 0 {
			return fmt.Errorf("two instances would share its container's --%s", flag)
		}
	}
	if slices.ContainsFunc(f.RunFlags("network"), sharedNetwork().MatchString) {
		return errors.New("two instances would share its container's address")
	}
	return nil
}

var (
	// sharedNetwork matches a value of --network that gives each copy the same address.
	sharedNetwork = lazy.Regexp(`^host$|^container:|^ns:|[:,](ip|ip6|mac)=`)
	// callsRuntime finds a container runtime in a script.
	callsRuntime = lazy.Regexp("(^|[\\s/;&|(`\"'])(nsrun|docker|podman|docker-compose)\\s")
)

// containerNames are the names of a unit's containers, expanded.
func containerNames(name unit.Name, f *unit.File) (names []string, err error) {
	for _, text := range f.ContainerNames() {
		expanded, err := name.Expand(text)
		if err != nil || strings.Contains(expanded, "$") {
			return nil, fmt.Errorf("only its machine knows what the container name %s means", text)
		}
		names = append(names, expanded)
	}
	return names, nil
}

type deriver struct {
	name       unit.Name
	containers []string // the unit's
	onNetwork  bool     // it is on a network where containers have names
	err        error
}

// dropped are the settings of [Unit] by which the end of a stand-in would act on other units.
var dropped = []string{"OnFailure", "OnSuccess", "PropagatesStopTo", "FailureAction", "SuccessAction"}

// setting returns the stand-in's value of a setting.
func (d *deriver) setting(s container.Setting) string {
	switch {
	case s.Section == "Unit" && slices.Contains(dropped, s.Key) && strings.HasSuffix(s.Key, "Action"):
		return "none"
	case s.Section == "Install", s.Section == "Unit" && slices.Contains(dropped, s.Key):
		return ""
	case s.Section == "Service" && strings.HasPrefix(s.Key, "Exec"):
		return container.ChangeWords(s.Value, d.command)
	}
	return d.fixed(s.Value)
}

// fixed keeps the meaning of the specifiers that the stand-in's name would change.
func (d *deriver) fixed(text string) string {
	fixed := d.name.FixPrefix(text)
	if fixed != text && strings.Contains(d.name.Prefix(), `\`) { // settings differ in how they escape it
		d.err = errors.New("its name has a backslash, and its file uses that name as a specifier")
	}
	return fixed
}

// command changes the words of a command, so that it acts on the stand-in's containers.
func (d *deriver) command(words []string) {
	if len(words) == 0 {
		return
	}
	program := path.Base(strings.TrimLeft(words[0], "@-:+!|"))
	runtime := program == "nsrun" || program == "docker" || program == "podman"
	if !runtime && callsRuntime().MatchString(strings.Join(words, " ")) {
		d.err = errors.New("it runs its container through another program")
	}
	runs := slices.Contains(words, "run") && !slices.Contains(words, "healthcheck") || slices.Contains(words, "create")
	before := ""
	for i, word := range words {
		value, isName := strings.CutPrefix(word, "--name=")
		switch {
		case runtime && (before == "--unit" || strings.HasPrefix(word, "--unit=")): // the stand-in's own
		case runtime && runs && isName:
			words[i] = "--name=" + d.containerName(value)
		case runtime && (before == "--name" || !runs && i > 1):
			words[i] = d.containerName(word)
		default:
			words[i] = d.fixed(word)
		}
		before = word
	}
}

// containerName renames a word if it names one of the unit's containers.
func (d *deriver) containerName(word string) string {
	if name, err := d.name.Expand(word); err == nil && slices.Contains(d.containers, name) {
		return string(unit.Name(name).StandIn())
	}
	return d.fixed(word)
}

// trailer is added below the unit's text. Its empty line ends a line that was continued.
func (d *deriver) trailer(quadlet bool) string {
	text := "\n\n# This is a stand-in for " + string(d.name) + ".\n"
	if !quadlet || len(d.containers) == 0 {
		return text
	}
	text += "[Container]\nContainerName=" + d.containerName(d.containers[0]) + "\n"
	if d.onNetwork {
		text += "NetworkAlias=" + d.containers[0] + "\n"
	}
	return text
}

// check makes sure that the stand-in can't replace a container of the unit.
func (d *deriver) check(text []byte) error {
	loaded, err := container.Load(d.name.StandIn(), text)
	if err != nil {
		return err
	}
	names, err := containerNames(d.name.StandIn(), loaded.File)
	if i := slices.IndexFunc(names, func(name string) bool { return slices.Contains(d.containers, name) }); i >= 0 {
		return fmt.Errorf("two instances would share the container name %s", names[i])
	}
	return err
}

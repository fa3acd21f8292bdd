package unit

import (
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/option"
)

// SameOnMachine says that a machine gets the same result from two files: they differ at
// most in what [X-Cluster] asks of the engine, or in what the cluster makes of an overlay network.
func (f *File) SameOnMachine(other *File) bool {
	if a, b := overlayOnMachine(f), overlayOnMachine(other); a != nil && b != nil {
		return slices.Equal(a, b)
	}
	a := linesOnMachine(f, optionKeys())
	b := linesOnMachine(other, optionKeys())
	if composeValue(f, "Service")+composeValue(other, "Service") != "" {
		a, b = slices.CompactFunc(a, afterSameService), slices.CompactFunc(b, afterSameService)
	}
	return slices.Equal(a, b)
}

// HashOnMachine is equal for two files of a service that are [File.SameOnMachine], or that differ
// only in After=.
func (f *File) HashOnMachine() Hash {
	ordersStart := func(line string) bool { return strings.HasPrefix(line, "After=") }
	lines := slices.DeleteFunc(linesOnMachine(f, optionKeys()), ordersStart)
	return HashOf([]byte(strings.Join(lines, "\n")))
}

// overlayOnMachine are the settings of an overlay network that are worth a restart of its members;
// nil for other files. [Network] reaches the machines through the network's records.
func overlayOnMachine(f *File) []string {
	if _, is := f.Overlay(); !is {
		return nil
	}
	settings := []string{}
	for _, a := range f.assignments {
		describes := a.section == "Unit" && (a.key == "Description" || a.key == "Documentation")
		if !describes && a.section != networkQuadlet.Section && !isClusterSection(a.section) {
			settings = append(settings, a.section+" "+a.key+"="+a.Text)
		}
	}
	return settings
}

// linesOnMachine are the lines that count on a machine. Where a section begins is judged as
// [Parse] does.
func linesOnMachine(f *File, keys optionTable) []string {
	var lines []string
	section, goesOn := "", false
	for text := string(f.src); text != ""; {
		var line string
		line, text = cutLine(text)
		shown := trim(line)
		if !goesOn && strings.HasPrefix(shown, "[") {
			section = strings.Trim(shown, "[]")
		}
		if shown != "" && !isClusterSection(section) && section != ComposeSection {
			lines = append(lines, shown)
		}
		if strings.HasPrefix(shown, "#") || strings.HasPrefix(shown, ";") {
			continue // it may be in the middle of a value
		}
		if isQuadletSection(strings.TrimPrefix(section, "X-")) {
			line = shown // podman continues a line even if blanks follow its backslash
		}
		goesOn = endsEscaped(line)
	}
	timer := slices.Contains(f.Sections(), "Timer") // with Global=yes, it goes on while its machine is cut off
	for _, a := range f.assignments {
		if !isClusterSection(a.section) {
			continue
		}
		switch k := keys.find(canonical(a.key)); {
		case k == nil:
		case k.Restart == option.Restarts, k.Restart == option.RestartsTimer && timer, namesFreshPaths(a):
			lines = append(lines, k.Name+"="+a.Text)
		case k.Restart == option.RestartsAtTwo:
			lines = append(lines, k.Name+"="+atMostTwo(a.Text))
		}
	}
	for i := range keys {
		switch k := &keys[i]; {
		case k.Name == "Route":
			lines = append(lines, routesOnMachine(f)...)
		case k.Name == "Backup" && !mentionsBackup(f):
		case k.Restart == option.RestartsAtFirst && optionLine(f, k.Name) != 0:
			lines = append(lines, k.Name+"=")
		}
	}
	return lines
}

func atMostTwo(number string) string {
	if n, err := strconv.Atoi(number); err == nil && n > 2 {
		return "2"
	}
	return number
}

// SameMachines says that options keep a running unit on the same machines as other does. Whether it
// is global is not compared.
func (o *Options) SameMachines(other *Options) bool {
	sameRequirement := func(a, b Requirement) bool { return a.String() == b.String() }
	return o.MachineID == other.MachineID && slices.EqualFunc(o.Requirements, other.Requirements, sameRequirement) &&
		slices.Equal(o.MachineOf, other.MachineOf) && slices.Equal(o.Conflicts, other.Conflicts) && slices.Equal(o.Addresses(), other.Addresses()) &&
		o.NeedsIngress() == other.NeedsIngress() && slices.Equal(o.HostPaths(), other.HostPaths()) &&
		o.AddressProvider() == other.AddressProvider()
}

// MayMove says that a running unit may have to go to another machine when its options change to next.
// A unit that becomes global, or stops being global, does not count as moving.
func (o *Options) MayMove(next *Options) bool {
	return o.Global == next.Global && !o.SameMachines(next)
}

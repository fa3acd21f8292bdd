package hook

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Unit is a unit as it is to be on this machine.
type Unit struct {
	Name    unit.Name
	Hash    unit.Hash         // of the file that is wanted
	Secrets Revisions         // of its secrets that the cluster has
	Digests map[string]string // that its images are to have, by name, as far as they are known
	// Source is the file as it was submitted: the wanted one if the plan writes it, otherwise
	// the one on the machine. Loaded is how systemd gets it; its File is nil if it can't be read.
	Source []byte
	container.Loaded
}

// Revisions are those of a unit's secrets, as NAME=REVISION in the order of names, with a
// space between two.
type Revisions string

// RevisionsOf writes revisions that are given by name.
func RevisionsOf[R uint64 | string](secrets map[string]R) Revisions {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		all = append(all, fmt.Sprintf("%s=%v", name, secrets[name]))
	}
	return Revisions(strings.Join(all, " "))
}

// ByName returns the revision of each secret.
func (r Revisions) ByName() map[string]string {
	names := map[string]string{}
	for one := range strings.FieldsSeq(string(r)) {
		name, revision, _ := strings.Cut(one, "=")
		names[name] = revision
	}
	return names
}

// NsrunVerb takes apart a command that is nsrun itself; the verb is empty when it
// is another program.
func NsrunVerb(command string, isNsrun func(string) bool) (program, verb string, args []string) {
	prefixes, argv, err := unit.SplitCommand(command)
	if err != nil || !isNsrun(argv[0]) {
		return "", "", nil
	}
	program, args = argv[0], argv[1:]
	if strings.Contains(prefixes, "@") && len(args) > 0 {
		args = args[1:] // the program's argv[0]
	}
	at := slices.IndexFunc(args, func(arg string) bool { return !strings.HasPrefix(arg, "-") })
	if at < 0 {
		return program, "", nil
	}
	return program, args[at], args[at+1:]
}

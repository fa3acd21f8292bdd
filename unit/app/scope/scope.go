// Package scope defines the names of a set that was applied with clusterctl apply --as.
//
// Such a set puts its name before the names of its units, volumes, networks, containers and
// secrets; package rename does that. Each of its units has the key AppliedAs=, by which a
// machine knows that the unit's program still uses the names without the prefix.
package scope

import (
	"errors"
	"fmt"
	"strings"
)

// KeyName is the key of [X-Cluster] that has the set's name.
const KeyName = "AppliedAs"

// Variable tells nsrun, and the unit's program, the name of the set.
const Variable = "CLUSTER_APPLIED_AS"

// ResolvDir, in the run directory of clusterd, has a resolv.conf for each set, for its plain services.
const ResolvDir = "resolv.d"

// NameMax is how many bytes the name of such a set may have. It leaves room in a DNS label.
const NameMax = 50

// Check says why a set's name can't be a prefix of names.
func Check(set string) error {
	switch {
	case set == "" || strings.Trim(set, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "":
		return errors.New("it becomes part of DNS names, which have lower-case letters, digits, - and _")
	case len(set) > NameMax:
		return fmt.Errorf("it has %d bytes, and may have %d", len(set), NameMax)
	case strings.Trim(set, "-_") != set || strings.Contains(set, "--"):
		return errors.New("it must begin and end with a letter or a digit, and have no two dashes in a row")
	case strings.HasPrefix(set+"-", generated):
		return errors.New("names that begin with " + generated + " are systemd's and Quadlet's")
	}
	return nil
}

// generated begins the default names of what Quadlet files make: data.volume makes systemd-data.
const generated = "systemd-"

// Name is what a unit or a secret of a set is called in the cluster.
func Name(set, short string) string { return set + "-" + short }

// Object is what a container, volume, network or pod of a set is called on a machine. A default
// name follows that of its file.
func Object(set, short string) string {
	if rest, ok := strings.CutPrefix(short, generated); ok {
		return generated + Name(set, rest)
	}
	return Name(set, short)
}

// ShortObject undoes [Object]; false: the name is not of that set.
func ShortObject(set, name string) (string, bool) {
	if rest, ok := strings.CutPrefix(name, generated+set+"-"); ok {
		return generated + rest, true
	}
	return strings.CutPrefix(name, set+"-")
}

// OwnsNetwork says whether a network is one that a set has made, from a file or a compose project.
func OwnsNetwork(set, network string) bool {
	_, renamed := ShortObject(set, network)
	return renamed || strings.HasPrefix(network, set+"_")
}

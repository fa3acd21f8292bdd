package unit

import (
	"strings"

	"github.com/clusterd/clusterd/unit/updateorder"
)

// standInPrefix begins the name of a stand-in.
const standInPrefix = "cluster-standin-"

// StandIn is the name of the temporary copy that serves while a unit that starts first is
// restarted on its machine. A stand-in has an assignment and reports, but no record of its own.
func (n Name) StandIn() Name { return standInPrefix + n }

// StandsInFor undoes [Name.StandIn]. For other names it returns n and false.
func (n Name) StandsInFor() (Name, bool) {
	rest, ok := strings.CutPrefix(string(n), standInPrefix)
	return Name(rest), ok
}

// StartsFirst says whether a unit's new copy is to be healthy before its old one stops. f is the
// file as systemd gets it, and o are its options. alone says that no other instance of the
// unit's template is launched.
func (f *File) StartsFirst(n Name, o *Options, alone bool) bool {
	if len(o.features) == 0 {
		return false
	}
	if order, set := OptionValue(o, updateorder.Key()); set {
		return order == updateorder.StartFirst
	}
	if !alone || len(o.Routing().Routes) == 0 {
		return false
	}
	why, _ := f.whyNotTwice(n, o)
	return why == "" && len(f.Volumes(n)) == 0 && len(f.Directories(n)) == 0 && len(f.Memberships(n)) > 0
}

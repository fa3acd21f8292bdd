package unit

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/unit/option/updateorder"
)

// standInPrefix begins the name of a stand-in.
const standInPrefix = "cluster-standin-"

// startsFirstNameMax is the length of the longest name that can have a stand-in: [NameMax]
// without the prefix.
const startsFirstNameMax = 224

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
// unit's template serves.
func (f *File) StartsFirst(n Name, o *Options, alone bool) bool {
	if len(o.features) == 0 {
		return false
	}
	if order, set := OptionValue(o, updateorder.Key()); set {
		return order == updateorder.StartFirst
	}
	if !alone || !o.Routing().Serves() {
		return false
	}
	why, _ := f.WhyNotTwice(n, o)
	return why == "" && len(f.Volumes(n)) == 0 && len(StorageOf(f, n).writtenDirectories()) == 0
}

// WhyNotTwice says why two copies of a unit can't run on one machine; empty if they can. The fix is
// empty, or a remedy that ends in "or ".
func (f *File) WhyNotTwice(n Name, o *Options) (why, fix string) {
	if kind := kindWithoutProgram(f, n); kind != "" {
		return "this is " + kind, ""
	}
	l := listenerOf(f, n, o)
	ports := f.Ports(n)
	switch {
	case f.IsJob():
		return "a job must run only once", ""
	case o.Global:
		return "a global unit has one instance on each machine", ""
	case o.Quorum() != "":
		return "a member of a quorum must run only once", ""
	case o.Fencing != FencingNone:
		return "Fencing=" + o.Fencing.String() + " forbids that", ""
	case len(o.Addresses()) > 0:
		return "only one can have its Address=", "give the address to a unit of its own, or "
	case l.infra || l.pod != "":
		return "the containers of a pod share one network", "use an overlay network instead of the pod, or "
	case len(ports) > 0:
		return "only one can have the machine's port " + ports[0].String(), "use an overlay network instead, or leave the machine's port out, as in PublishPort=8080, or "
	case l.variablePort:
		return "only one can have a published port that a variable names", "leave the machine's port out of it, as in PublishPort=8080, or "
	case l.onMachine && o.Routing().Serves():
		return "only one can listen on its port on the machine's network", "put it on an overlay network with Network=NAME.network, or "
	case len(n) > startsFirstNameMax:
		return "its name is too long for that of the surge instance", fmt.Sprintf("shorten it by %d bytes, or ", len(n)-startsFirstNameMax)
	}
	return "", ""
}

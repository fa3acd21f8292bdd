package grants

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/policy/quota"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/run"
)

const (
	copiesMax = 5   // as in Copies=
	listMax   = 100 // of each list of a policy
)

func (pl *plan) addPolicy(asked appcalls.Policy) error {
	if asked.IsEmpty() {
		return nil
	}
	if asked.Copies > copiesMax {
		return api.BadRequest("%d copies; give 1 to %d", asked.Copies, copiesMax)
	}
	if err := cmp.Or(pl.addLists(asked), pl.addImages(asked.RunImages), pl.addExternal(asked)); err != nil {
		return err
	}
	r := pl.record
	if asked.NoControlMachines && !r.WorkersOnly {
		if err := pl.checkOtherMachines(); err != nil {
			return err
		}
	}
	assign(pl, "isolate", &r.Isolated, asked.Isolated)
	assign(pl, "no-control-machines", &r.WorkersOnly, asked.NoControlMachines)
	assign(pl, "may-unprotect", &r.MayUnprotect, asked.MayUnprotect)
	assign(pl, "copies", &r.Copies, asked.Copies)
	assign(pl, "units", &r.UnitsMax, asked.Units)
	assign(pl, "records", &r.RecordBytes, asked.RecordBytes)
	assign(pl, "images", &r.ImageBytes, asked.ImageBytes)
	pl.warnOfUsage(asked)
	if len(pl.changes) > 0 && len(pl.hosts)+len(pl.addresses) == 0 { // as in addFrontends: a concurrent apply is judged again
		precondition, op := ownership.New(pl.View, nil).Serialize(pl.set)
		pl.preconditions, pl.ops = append(pl.preconditions, precondition), append(pl.ops, op)
	}
	return nil
}

func (pl *plan) removePolicy(asked appcalls.Policy) error {
	r := pl.record
	return cmp.Or(
		unset(pl, "isolate", &r.Isolated, asked.Isolated),
		unset(pl, "no-control-machines", &r.WorkersOnly, asked.NoControlMachines),
		unset(pl, "may-unprotect", &r.MayUnprotect, asked.MayUnprotect),
		unset(pl, "copies", &r.Copies, asked.Copies),
		unset(pl, "units", &r.UnitsMax, asked.Units),
		unset(pl, "records", &r.RecordBytes, asked.RecordBytes),
		unset(pl, "images", &r.ImageBytes, asked.ImageBytes),
		pl.removeItems("backup", &r.BackupSecrets, asked.BackupSecrets),
		pl.removeItems("external-volume", &r.ExternalVolumes, asked.ExternalVolumes),
		pl.removeItems("route-option", &r.RouteOptions, asked.RouteOptions),
		pl.removeGuards(asked.Guards),
		pl.removeImages(asked.RunImages),
	)
}

func assign[T comparable](pl *plan, flag string, setting *T, asked T) {
	if asked = cmp.Or(asked, *setting); asked != *setting {
		*setting = asked
		pl.note(flag, fmt.Sprint(asked))
	}
}

func unset[T comparable](pl *plan, flag string, setting *T, asked T) error {
	var zero T
	if asked == zero {
		return nil
	}
	if *setting == zero {
		return pl.lacks("--" + flag)
	}
	pl.note(flag, fmt.Sprint(*setting))
	*setting = zero
	return nil
}

// isLike compares items by their first words, so a guard is known by its route.
func isLike(item string) func(string) bool {
	first, _, _ := strings.Cut(item, " ")
	return func(other string) bool { return strings.HasPrefix(other+" ", first+" ") }
}

func (pl *plan) removeItems(flag string, list *[]string, asked []string) error {
	for _, item := range asked {
		i := slices.IndexFunc(*list, isLike(item))
		if i < 0 {
			return pl.lacks("--" + flag + " " + item)
		}
		pl.note(flag, (*list)[i])
		*list = slices.Delete(*list, i, i+1)
	}
	return nil
}

// removeGuards accepts each spelling of a route that addGuard accepts.
func (pl *plan) removeGuards(lines []string) error {
	var routes []string
	for _, line := range lines {
		rules, err := route.ParseLine(strings.Fields(line))
		if err != nil {
			return api.BadRequest("--guard %v", err)
		}
		if len(rules) != 1 {
			return api.BadRequest("--guard %q: write one route, as in example.org/admin", line)
		}
		routes = append(routes, rules[0].Route.String())
	}
	return pl.removeItems("guard", &pl.record.Guards, routes)
}

func (pl *plan) addItem(flag string, list *[]string, item string) error {
	if slices.Contains(*list, item) {
		return nil
	}
	*list = with(slices.DeleteFunc(*list, isLike(item)), item)
	if len(*list) > listMax {
		return api.BadRequest("application %s would have more than %d values of --%s; remove some first", pl.set, listMax, flag)
	}
	pl.note(flag, item)
	return nil
}

func (pl *plan) addLists(asked appcalls.Policy) error {
	for _, name := range asked.BackupSecrets {
		if !unit.IsSecretName(name) {
			return api.BadRequest("--backup %q is not the name of a secret; give the one that describes the repository, such as %s", name, unit.BackupSecretDefault)
		}
		if err := cmp.Or(pl.checkAdminsSecret(name), pl.addItem("backup", &pl.record.BackupSecrets, name)); err != nil {
			return err
		}
	}
	for _, option := range asked.RouteOptions {
		if volume, isVolume := strings.CutPrefix(option, "confirm-with="); isVolume && run.IsName(volume) {
			if err := pl.addItem("route-option", &pl.record.RouteOptions, option); err != nil {
				return err
			}
			continue
		}
		if !strings.HasPrefix(option, "password=") && !strings.HasPrefix(option, "auth=") {
			return api.BadRequest("--route-option %q needs no grant; give password=SECRET, auth=URL, or confirm-with= with one volume", option)
		}
		o, err := route.ParseOptions([]string{option})
		if err != nil {
			return api.BadRequest("--route-option %v", err)
		}
		if err := cmp.Or(pl.checkAdminsSecret(o.Password), pl.addItem("route-option", &pl.record.RouteOptions, option)); err != nil {
			return err
		}
	}
	for _, line := range asked.Guards {
		if err := pl.addGuard(line); err != nil {
			return err
		}
	}
	if len(asked.Guards) > 0 {
		open := ownership.Unguarded(pl.View, pl.set, pl.record)
		for _, e := range open[:min(len(open), listMax)] {
			pl.warn("%v", &e)
		}
	}
	return nil
}

func (pl *plan) addExternal(asked appcalls.Policy) error {
	for _, name := range asked.ExternalVolumes {
		if !run.IsName(name) {
			return api.BadRequest("--external-volume %q is not the name of a volume; see clusterctl volume list", name)
		}
		if err := pl.addItem("external-volume", &pl.record.ExternalVolumes, name); err != nil {
			return err
		}
		if !pl.volumeExists(name) {
			pl.warn("no machine has a volume %s yet; the grant covers any volume that gets this name", name)
		}
	}
	return nil
}

func (pl *plan) addGuard(line string) error {
	const form = "write one route with allow=, password= or auth=, as in 'example.org/admin password=admins'"
	rules, err := route.ParseLine(strings.Fields(line))
	if err != nil {
		return api.BadRequest("--guard %v", err)
	}
	if len(rules) == 1 && !strings.Contains(line, " port=") {
		rules[0].Port = 0 // a TCP route implies one
	}
	if len(rules) != 1 || rules[0].Options.String() != rules[0].Guards.String() {
		return api.BadRequest("--guard %q: %s", line, form)
	}
	r := rules[0]
	isAbove := func(other route.Rule) bool { return other.Route != r.Route && ownership.Covers(other.Route, r.Route) }
	if r.Guards.IsZero() && !slices.ContainsFunc(ownership.RequiredGuards(pl.record), isAbove) {
		return api.BadRequest("--guard %q has no access rule, and is no exception from one; %s", line, form)
	}
	if strings.HasPrefix(r.Auth.URL, "/") || slices.Contains(pl.record.Hosts, string(ownership.AuthHost(r.Auth.URL))) {
		pl.warn("the application itself answers auth=%s, so its deployers decide who passes; run that service in another application", r.Auth.URL)
	}
	return cmp.Or(pl.checkAdminsSecret(r.Password), pl.addItem("guard", &pl.record.Guards, r.String()))
}

// checkAdminsSecret refuses a secret whose value a deployer has chosen, or can read. name may be empty.
func (pl *plan) checkAdminsSecret(name string) error {
	if name == "" {
		return nil
	}
	if registry.IsDNSSecret(pl.View, name) {
		return api.Refused("the secret %s has the credentials of the ingress's DNS provider, so no application may use it; name another", name)
	}
	secret := registry.Lookup[registry.Secret](pl.View, registry.SecretKey(name))
	if secret.GetSet() != "" || secret.GetClaimed() || slices.Contains(pl.secrets, name) {
		return api.Refused("deployers control the secret %s; name one that an admin has set without --set", name)
	}
	if secret == nil {
		pl.warn("the secret %s is not set yet: clusterctl secret set %[1]s", name)
	}
	return nil
}

// checkOtherMachines refuses to ban a set from the only machines on which it can run.
func (pl *plan) checkOtherMachines() error {
	others := ownership.OtherMachines(pl.View)
	if len(others) == 0 {
		return api.Refused("all machines are control machines, so application %s could run nowhere; add one with clusterctl token create --worker", pl.set)
	}
	isOwn := func(name unit.Name) bool {
		return registry.Lookup[registry.Unit](pl.View, registry.UnitKey(name)).GetSet() == pl.set
	}
	for _, v := range volumestatus.VolumesOf(pl.Snapshot).List("") {
		isUsed := slices.ContainsFunc(v.Units, isOwn)
		if isUsed && !slices.Contains(others, v.Machine) {
			return api.Refused("the volume %s is on the control machine %s, where its units would stop; move it first: clusterctl volume move %[1]s %[3]s --stop", v.Name, pl.Called(v.Machine), pl.Called(others[0]))
		}
	}
	if learner := registry.Lookup[registry.Learner](pl.View, registry.LearnerKey); learner != nil {
		pl.warn("%s deletes its copy of the cluster store and the cluster's keys, so clusterd recover no longer works there", pl.Called(registry.MachineID(learner.Machine)))
	}
	mayBePromoted := func(id registry.MachineID) bool { return pl.Machine(id).Record.GetEtcdPeer() != "" }
	if i := slices.IndexFunc(others, mayBePromoted); i >= 0 {
		pl.warn("if %s becomes a control machine, the application's units leave it, and those with volumes there stop; a machine that joins with token create --worker never becomes one", pl.Called(others[i]))
	}
	return nil
}

func (pl *plan) warnOfUsage(asked appcalls.Policy) {
	if max(asked.Units, asked.RecordBytes, asked.ImageBytes) == 0 {
		return
	}
	warn := func(flag string, used, limit uint64) {
		if limit > 0 && used > limit {
			pl.warn("application %s is over its limit of --%s already; nothing is removed, and its deployers can only make it smaller", pl.set, flag)
		}
	}
	used := usageOf(pl.View, pl.set)
	warn("units", used.Units, asked.Units)
	warn("records", used.RecordBytes, asked.RecordBytes)
	warn("images", used.ImageBytes, asked.ImageBytes)
}

func usageOf(view registry.View, set string) *appcalls.GrantUsage {
	used := quota.Measure(view, set)
	return &appcalls.GrantUsage{Units: used.Units, RecordBytes: used.RecordBytes, ImageBytes: quota.ImageBytes(view, set)}
}

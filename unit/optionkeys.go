package unit

import (
	"fmt"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/unit/app/appliedas"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/suggest"
	"github.com/clusterd/clusterd/unit/network/floating"
	"github.com/clusterd/clusterd/unit/option"
	"github.com/clusterd/clusterd/unit/option/updateorder"
)

// optionKeys is the table of the keys of [X-Cluster], in the order in which messages and the
// manual list them. A new key is one more row, feature(mykey.Key()): see package option.
var optionKeys = sync.OnceValue(func() optionTable {
	return optionTable{
		field("Global", option.OneWord, option.RestartsTimer, "yes",
			"Runs the unit on every machine that fits.",
			each((*optionReader).global), func(r *optionReader) { r.Global = false }),
		field("MachineID", option.OneWord, option.NoRestart, "m1",
			"Runs the unit only on this machine: give its host name, its ID, or the beginning of its ID.",
			each((*optionReader).machineID), func(r *optionReader) { r.MachineID = "" }),
		field("MachineOf", option.List, option.NoRestart, "db.service",
			"Runs the unit on the same machine as that unit. The name may be a pattern.",
			each((*optionReader).machineOf), func(r *optionReader) { r.MachineOf = nil }),
		field("MachineMetadata", option.List, option.NoRestart, "region=eu disk=ssd",
			"The machine must have this metadata. With several values for one key, any of them is enough.",
			(*optionReader).machineMetadata, func(r *optionReader) { r.required = nil }),
		field("After", option.List, option.NoRestart, "db.service",
			"Places the unit only after that unit is active on some machine.",
			each((*optionReader).after), func(r *optionReader) { r.After = nil }),
		field("Conflicts", option.List, option.NoRestart, "web@*.service",
			"Never runs the unit on the same machine as a unit whose name matches.",
			each((*optionReader).conflicts), func(r *optionReader) { r.Conflicts = nil }),
		field("Replaces", option.List, option.NoRestart, "old.service",
			"The unit may take the machine of that unit, which then moves to another machine.",
			each((*optionReader).replaces), func(r *optionReader) { r.Replaces = nil }),
		field("Fencing", option.OneWord, option.Restarts, "lease",
			"Keeps a second instance of the unit from running, even during a network partition. For paused and cloned machines, see [fencing](fencing.md).",
			each((*optionReader).fencing), (*optionReader).resetFencing),
		field("Spread", option.List, option.NoRestart, "rack",
			"Spreads the instances of a template over the values of this metadata key.",
			each((*optionReader).spread), func(r *optionReader) { r.Spread = nil }),
		field("Prefer", option.List, option.NoRestart, "disk=ssd",
			"Like `MachineMetadata=`, but only a preference: if no such machine fits, another one is used.",
			(*optionReader).prefer, func(r *optionReader) { r.preferred = nil }),
		field("Priority", option.OneWord, option.NoRestart, "10",
			"If there is not enough capacity for all units, those with higher numbers are placed first. The range is -1000 to 1000, and the default is 0.",
			each((*optionReader).priority), func(r *optionReader) { r.Priority = 0 }),
		field("Requests", option.List|option.Literal, option.NoRestart, "cpu=0.5 memory=512M tasks=100",
			"Reserves resources for the unit, where it sets no limits of its own.",
			each((*optionReader).request), func(r *optionReader) { r.Requests = Resources{} }),
		field("MinAvailable", option.OneWord|option.Literal, option.NoRestart, "2",
			"At least this many instances of the template stay active during drains and updates; a share such as `50%` works, too. By default, an update changes one instance at a time.",
			each((*optionReader).minAvailable), func(r *optionReader) { r.MinAvailable = Available{} }),
		field("UpdateSettle", option.WholeValue, option.NoRestart, "30s",
			"A new version counts as good after it has been active and healthy for this long. The default is 10 s.",
			each((*optionReader).updateSettle), func(r *optionReader) { r.UpdateSettle = settleDefault }),
		field("MayExit", option.OneWord, option.NoRestart, "yes",
			"A new version that exits with code 0 counts as good. Unlike a [job](timers.md), the unit is not waited for, and runs again when it moves, unless it is a compose service.",
			each((*optionReader).mayExit), func(r *optionReader) { r.MayExit = false }),
		field("Start", option.OneWord, option.NoRestart, "no",
			"`clusterctl apply` submits the unit, but does not start it.",
			each((*optionReader).start), func(r *optionReader) { r.Submitted = false }),
		field("Instances", option.OneWord, option.NoRestart, "3",
			"`clusterctl apply` and `clusterctl start DIRECTORY` run this many instances of the template.",
			each((*optionReader).instances), func(r *optionReader) { r.Instances = 0 }),
		field("Data", option.List, option.NoRestart, "fresh",
			"The unit may start on another machine with empty volumes and directories, and shares no volume with other units. Use it for caches. With paths, as in `Data=fresh /srv/cache`, only these directories may start empty. `Data=shared /mnt/media` names a network share: see [further data](replication.md#further-data).",
			(*optionReader).data, (*optionReader).resetData),
		field("Name", option.OneWord, option.NoRestart, "db",
			"A second name by which other units find this one: see [names](naming.md).",
			each((*optionReader).name), func(r *optionReader) { r.Name = "" }),
		field("Network", option.List, option.Restarts, "shop.network",
			"Gives a service without a container an address of its own on this network, and takes it off the machine's network.",
			each((*optionReader).network), func(r *optionReader) { r.Networks = nil }),
		feature(appliedas.Key()),
		routeKey(),
		feature(route.PortKey()),
		feature(route.CertificateKey()),
		feature(floating.Key()),
		feature(floating.LinkKey()),
		feature(floating.CommandKey()),
		feature(addressSecretKey()),
		feature(hostPathKey()),
		feature(externalVolumeKey()),
		feature(healthCheckKey()),
		feature(updateorder.Key()),
		feature(quorumKey()),
		feature(copiesKey()),
		field("MaxLoss", option.WholeValue, option.NoRestart, "30s",
			"With `Copies=`: a standby copy that may be further behind than this is not used without an operator. The default is 1 min. It is required where [no route covers the writes](confirm.md#writes-that-no-route-covers).",
			each((*optionReader).readMaxLoss), func(r *optionReader) { r.maxLoss = 0 }),
		feature(backupKey()),
		feature(backupSecretKey()),
		feature(backupKeepKey()),
		feature(dataMaxKey()),
		feature(dataFreeKey()),
	}
})

// canonical returns the present name of a key, which may be one of fleet's old ones.
func canonical(key string) string {
	switch key {
	case "X-ConditionMachineID", "X-ConditionMachineBootID":
		return "MachineID"
	case "X-ConditionMachineOf":
		return "MachineOf"
	case "X-ConditionMachineMetadata":
		return "MachineMetadata"
	case "X-Conflicts":
		return "Conflicts"
	}
	return key
}

// OptionKeys describes all keys of [X-Cluster].
func OptionKeys() []option.Spec {
	var specs []option.Spec
	for _, k := range optionKeys() {
		specs = append(specs, k.Spec)
	}
	return specs
}

// OptionValue returns the value of a key that a feature has declared, and whether the unit sets it.
func OptionValue[T any](o *Options, key option.Key[T]) (T, bool) {
	value, ok := o.features[key.Spec().Name].(T)
	return value, ok
}

// optionKey is a row of the table.
type optionKey struct {
	option.Spec
	parse lineParser
	reset func(*optionReader)    // carries out an empty assignment
	valid func(word string) bool // of a feature's key; nil for others
}

// lineParser reads the expanded words of one assignment. It must not keep the slice.
type lineParser func(r *optionReader, words []string, a assignment)

// each makes a lineParser that reads the words one by one.
func each(parse func(r *optionReader, word string, a assignment)) lineParser {
	return func(r *optionReader, words []string, a assignment) {
		for _, word := range words {
			parse(r, word, a)
		}
	}
}

// field is the row of a key that has a field in Options.
func field(name string, syntax option.Syntax, restart option.Restart, example, help string, parse lineParser, reset func(*optionReader)) optionKey {
	return optionKey{option.Spec{Name: name, Syntax: syntax, Restart: restart, Example: example, Help: help}, parse, reset, nil}
}

// feature is the row of a key that another package declares.
func feature[T any](key option.Key[T]) optionKey {
	spec := key.Spec()
	parse := func(r *optionReader, word string, a assignment) {
		value, _ := OptionValue(&r.Options, key)
		value, err := key.Parse(value, option.Word{Text: word, Unit: string(r.unit)})
		if err != nil {
			r.fail(a.Line, fmt.Sprintf("%s=%s: %v", a.key, excerpt(word), err), "write it as in "+spec.Name+"="+spec.Example)
			return
		}
		if r.features == nil {
			r.features = map[string]any{}
		}
		r.features[spec.Name] = value
	}
	valid := func(word string) bool {
		var zero T
		_, err := key.Parse(zero, option.Word{Text: word})
		return err == nil
	}
	return optionKey{spec, each(parse), func(r *optionReader) { delete(r.features, spec.Name) }, valid}
}

type optionTable []optionKey

// find returns the row of a key; nil if there is none.
func (t optionTable) find(name string) *optionKey {
	for i := range t {
		if t[i].Name == name {
			return &t[i]
		}
	}
	return nil
}

// advice says what to write instead of an unknown key.
func (t optionTable) advice(unknown string) string {
	if advice := suggest.ForeignKey(unknown); advice != "" {
		return advice
	}
	return "use " + t.suggest(unknown)
}

// suggest names the key that an unknown one may have been meant to be, or else all of them.
func (t optionTable) suggest(unknown string) string {
	if best := t.nearest(unknown); best != "" {
		return best + "="
	}
	return strings.Join(t.names(), "=, ") + "="
}

func (t optionTable) names() []string {
	names := make([]string, len(t))
	for i := range t {
		names[i] = t[i].Name
	}
	return names
}

package backup

import (
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// timerReports returns what machines had reported of timers, by the key of the unit's record.
// As in the engine, a report doesn't count once the timer is launched on another machine: what
// elapsed on the old one since then started nothing.
func timerReports(records []registry.Record) map[string][]*registry.Observed {
	launchedOn := map[string]registry.MachineID{}
	for _, rec := range records {
		if machine, key, ok := cutTimer(rec.Key, registry.AssignmentsPrefix); ok {
			if a, err := registry.Decode[registry.Assignment](rec); err == nil && a.Target == registry.Target_LAUNCHED {
				launchedOn[key] = machine
			}
		}
	}
	reports := map[string][]*registry.Observed{}
	for _, rec := range records {
		machine, key, ok := cutTimer(rec.Key, registry.ObservedPrefix)
		if on, launched := launchedOn[key]; !ok || launched && on != machine {
			continue
		}
		if o, err := registry.Decode[registry.Observed](rec); err == nil {
			reports[key] = append(reports[key], o)
		}
	}
	return reports
}

// cutTimer splits the key of a timer's assignment or report into its machine and the key of
// the unit's record.
func cutTimer(key, prefix string) (machine registry.MachineID, unitKey string, ok bool) {
	rest, ok := strings.CutPrefix(key, prefix)
	if !ok {
		return "", "", false
	}
	machine, name, ok := registry.CutMachineUnit(rest)
	return machine, registry.UnitKey(name), ok && name.Type() == "timer"
}

// withLastRun returns the value of a record, with what the reports say of a timer's runs. The
// engine only writes that into the record when the timer leaves a machine.
func withLastRun(rec registry.Record, reports []*registry.Observed) []byte {
	if len(reports) == 0 {
		return rec.Value
	}
	u, err := registry.Decode[registry.Unit](rec)
	if err != nil { // it is restored as it is
		return rec.Value
	}
	for _, o := range reports {
		u.LastTriggerUnixUs = max(u.LastTriggerUnixUs, o.LastTriggerUnixUs)
		if o.Timer != nil {
			u.Timer = registry.MergeTimers(u.Timer, o.Timer)
		}
	}
	return registry.Encode(u)
}

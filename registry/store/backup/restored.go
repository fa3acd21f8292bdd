package backup

import (
	"errors"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/migrate"
)

// Restored returns the records that a restored cluster starts with, including the cluster's
// own record. It leaves out what was only true at the time of the backup, such as where
// units were: some have moved since, and would be stopped where they now run. Machines
// report again what they have; a timer's last run goes into its unit's record, as its machine
// may be lost. The cluster's own record comes last, with a later epoch.
func (c Cluster) Restored(now time.Time) (ops []registry.Op, cluster *registry.Cluster, err error) {
	timers, pushed := timerReports(c.Records), pushedImages(c.Records)
	for _, rec := range c.Records {
		switch {
		case rec.Key == registry.ClusterKey:
			if cluster, err = registry.Decode[registry.Cluster](rec); err != nil {
				return nil, nil, err
			}
			continue
		case rec.Key == registry.BackupScheduleKey:
			rec.Value = paused(rec)
		case strings.HasPrefix(rec.Key, registry.ImageRecordsPrefix):
			rec.Value = unusedSince(rec, now)
		case rec.Key == registry.LeaderKey, ofAMoment(rec.Key), beingDestroyed(rec), isReportOf(pushed, rec.Key):
			continue
		}
		ops = append(ops, registry.Op{Key: rec.Key, Value: withLastRun(rec, timers[rec.Key])})
	}
	if cluster == nil {
		return nil, nil, errors.New("the backup has no record of the cluster itself; take another one")
	}
	cluster.Epoch = registry.NextEpoch(cluster.Epoch, now)
	cluster.BackupRevision = int64(c.Revision)
	cluster.SubnetProofs = migrate.KeepSubnetProofs(c.Records)
	return append(ops, registry.Op{Key: registry.ClusterKey, Value: registry.Encode(cluster)}), cluster, nil
}

// paused keeps a restored cluster from writing backups, and from deleting any: the cluster that
// made them may still run.
func paused(rec registry.Record) []byte {
	schedule, err := registry.Decode[registry.BackupSchedule](rec)
	if err != nil { // no leader follows it
		return rec.Value
	}
	schedule.Paused = true
	return registry.Encode(schedule)
}

// unusedSince gives an unused image its whole time again. Units that the backup lacks may run with
// it, and it would expire before anyone has adopted them.
func unusedSince(rec registry.Record, now time.Time) []byte {
	image, err := registry.Decode[registry.Image](rec)
	if err != nil || image.UnusedUnixMs == 0 {
		return rec.Value
	}
	image.UnusedUnixMs = now.UnixMilli()
	return registry.Encode(image)
}

func ofAMoment(key string) bool {
	for _, prefix := range []string{
		registry.AlivePrefix, registry.TokensPrefix, registry.MembersPrefix, registry.LearnerKey,
		registry.AssignmentsPrefix, registry.ObservedPrefix, registry.PendingPrefix, registry.TunnelsPrefix, registry.CopiesPrefix,
		registry.ProbesPrefix, registry.FindingsPrefix, // findings refer to revisions
		registry.OrderLocksPrefix, // without its lease a lock would never end
	} {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return strings.HasPrefix(key, registry.SettingsPrefix) && (strings.HasSuffix(key, "/away") || strings.HasSuffix(key, "/reboot"))
}

// beingDestroyed reports whether a record is that of a unit being destroyed. Finishing
// that could only hit another unit that has been given the name since.
func beingDestroyed(rec registry.Record) bool {
	u, err := registry.Decode[registry.Unit](rec)
	return strings.HasPrefix(rec.Key, registry.UnitsPrefix) && err == nil && u.GetTarget() == registry.Target_GONE
}

// pushedImages returns the IDs of the pushed images.
func pushedImages(records []registry.Record) map[string]bool {
	pushed := map[string]bool{}
	for _, rec := range records {
		if id, isImage := strings.CutPrefix(rec.Key, registry.ImageRecordsPrefix); isImage {
			image, _ := registry.Decode[registry.Image](rec) // no leader acts on one that can't be read
			pushed[id] = image.IsPushed()
		}
	}
	return pushed
}

// isReportOf reports whether a key is a machine's report of one of some images. The machine may
// have deleted its copy since the backup; a leader that counted it would let a real copy go.
func isReportOf(images map[string]bool, key string) bool {
	rest, ofMachine := strings.CutPrefix(key, registry.ImageMachinesPrefix)
	_, id, isOrder := registry.CutImageKey(rest)
	return ofMachine && !isOrder && images[id]
}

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

package convert

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit"
	unitoption "github.com/clusterd/clusterd/unit/option"
)

// inherit notes the x-cluster of a volume that the service mounts.
func (x *clusterSettings) inherit(volume string) {
	if x.inherited == nil {
		x.own, x.inherited = x.lines, map[string][]line{}
	}
	if _, known := x.inherited[volume]; known {
		return
	}
	x.mountOrder = append(x.mountOrder, volume)
	x.inherited[volume] = x.p.extensionOf(x.p.Volumes[volume].Extensions, "volumes", volume)
	for _, l := range x.inherited[volume] {
		if slices.Contains(serviceKeys, l.Key) {
			x.p.fail(l.place, "it is not for a volume", "write it in the service")
		}
	}
	x.lines, _ = x.merge()
}

// strictness ranks the values of the keys that protect data; more is stricter.
func strictness(l line) (rank int64, ranked bool) {
	o, valid := optionsOf(l)
	switch l.Key {
	case "Copies":
		return int64(o.Replication().Copies), valid
	case "MaxLoss":
		return -int64(o.Replication().MaxLoss), valid
	case "DataFree":
		return o.DataFree(), valid
	case "Fencing":
		return int64(o.Fencing), valid
	case "Backup":
		i := slices.Index([]string{"", "yearly", "semiannually", "quarterly", "monthly", "weekly", "daily", "hourly", "minutely"}, l.Value)
		return int64(i), i >= 0
	}
	return 0, false
}

// optionsOf reads one line as the unit will.
func optionsOf(l line) (_ unit.Options, valid bool) {
	text := "[Container]\nImage=any\n[X-Cluster]\n" + l.Key + "=" + l.Value + "\n"
	if l.Key == "MaxLoss" {
		text += "Copies=2\n"
	}
	f, err := unit.Parse("any.service", []byte(text))
	if err != nil {
		return unit.Options{}, false
	}
	o, err := f.Options("any.service")
	return o, err == nil
}

// merge returns one x-cluster for the service and its volumes. The order of its mounts
// matters only in a conflict.
// Conflicts are pairs of values of which neither is stricter, unless the service decides.
func (x *clusterSettings) merge() (merged []line, conflicts [][2]line) {
	merged = slices.Clone(x.own)
	for _, volume := range slices.Sorted(maps.Keys(x.inherited)) {
		earlier := len(merged)
		for _, l := range x.inherited[volume] {
			sameKey := func(other line) bool { return other.Key == l.Key }
			i := slices.IndexFunc(merged[:earlier], sameKey)
			if i < 0 {
				merged = append(merged, l)
				continue
			}
			rank, ranked := strictness(l)
			best, bestRanked := strictness(merged[i])
			switch sum := addLimits(merged[i], l); {
			case l.Key == "Backup" && l.Value == unit.NoBackup: // the volumes of a service are backed up together
			case l.Key == "Backup" && merged[i].Value == unit.NoBackup:
				merged[i] = l
			case ranked && bestRanked:
				if rank > best {
					merged[i] = l
				}
			case l.Key == "Backup":
				times := append(unit.Backup{Calendar: merged[i].Value}.Calendars(), unit.Backup{Calendar: l.Value}.Calendars()...)
				merged[i].Value = strings.Join(slices.Compact(slices.Sorted(slices.Values(times))), "; ")
			case i < len(x.own):
			case sum != "":
				merged[i].Value = sum
			case slices.ContainsFunc(merged, func(other line) bool { return sameKey(other) && other.Value == l.Value }):
			case isList(l.Key) && l.Key != "Data": // kept and fresh do not add up
				merged = append(merged, l)
			default:
				conflicts = append(conflicts, [2]line{merged[i], l})
				merged[i] = x.firstInherited(l.Key)
			}
		}
	}
	if slices.ContainsFunc(slices.Collect(maps.Values(x.inherited)), countsOnDefaultLoss) && !hasKey(x.own, "MaxLoss") {
		merged = slices.DeleteFunc(merged, func(l line) bool { return replicationOf(l).MaxLoss > unit.MaxLossDefault })
	}
	return merged, conflicts
}

// firstInherited returns a key's line from the first mounted volume that has the key.
func (x *clusterSettings) firstInherited(key string) line {
	for _, volume := range x.mountOrder {
		if i := slices.IndexFunc(x.inherited[volume], func(l line) bool { return l.Key == key }); i >= 0 {
			return x.inherited[volume][i]
		}
	}
	return line{}
}

// protectsData says whether another volume's value of a key could lose or expose a volume's data.
func protectsData(key string) bool {
	return slices.Contains([]string{"Copies", "MaxLoss", "Fencing", "BackupSecret", "BackupKeep", "DataMax"}, key)
}

// countsOnDefaultLoss says that a volume asks for a standby, and has no MaxLoss=.
func countsOnDefaultLoss(lines []line) bool {
	return !hasKey(lines, "MaxLoss") && slices.ContainsFunc(lines, func(l line) bool { return replicationOf(l).Copies > 1 })
}

func replicationOf(l line) unit.Replication {
	o, _ := optionsOf(l) // the unit's check reports a wrong line
	return o.Replication()
}

func hasKey(lines []line, key string) bool {
	return slices.ContainsFunc(lines, func(l line) bool { return l.Key == key })
}

// addLimits returns the DataMax= for two volumes together, with the smaller of their suffixes;
// empty if the lines are no such limits.
func addLimits(a, b line) string {
	first, _ := optionsOf(a)
	second, _ := optionsOf(b)
	if first.DataMax() == 0 || second.DataMax() == 0 {
		return ""
	}
	suffixes := []string{"", "K", "M", "G", "T", "P"}
	powerOf := func(l line) int { return max(0, slices.Index(suffixes, l.Value[len(l.Value)-1:])) }
	power := min(powerOf(a), powerOf(b))
	sum := math.Ldexp(float64(first.DataMax()+second.DataMax()), -10*power)
	// A fraction was cut to whole bytes, which the last digits would show.
	return strings.TrimSuffix(strings.TrimRight(strconv.FormatFloat(sum, 'f', 5, 64), "0"), ".") + suffixes[power]
}

// isWrongLimit says that a DataMax= or DataFree= is no valid size, and so can't be merged with another.
func isWrongLimit(l line) bool {
	_, valid := optionsOf(l)
	return (l.Key == "DataMax" || l.Key == "DataFree") && !valid
}

func isList(key string) bool {
	return pathKeys[key] != "" || slices.ContainsFunc(unit.OptionKeys(), func(spec unitoption.Spec) bool { return spec.Name == key && spec.Syntax&unitoption.List != 0 })
}

// checkInherited reports volumes whose settings can't be merged.
func (x *clusterSettings) checkInherited() {
	merged, conflicts := x.merge()
	x.checkInheritedKeep(merged)
	for _, pair := range conflicts {
		if i := slices.IndexFunc(pair[:], isWrongLimit); i >= 0 {
			fix := "write it as in " + pair[i].Key + ": 10G"
			x.p.fail(pair[i].place, pair[i].Value+" is not a size from 16M to 1P", fix)
			continue
		}
		key := pair[0].Key
		what := fmt.Sprintf("the volumes of the service %s have both %s and %s", x.serviceName, pair[0].Value, pair[1].Value)
		fix := "they share one " + key + "; give them the same value, or set it in the x-cluster of the service"
		if protectsData(key) {
			x.p.fail(pair[1].place, what, fix)
		} else {
			x.p.warn(pair[1].place, what+", so it gets "+x.firstInherited(key).Value, fix)
		}
	}
}

// checkInheritedKeep refuses one volume's BackupKeep if it would delete the backups of another.
func (x *clusterSettings) checkInheritedKeep(merged []line) {
	i := slices.IndexFunc(merged, func(l line) bool { return l.Key == "BackupKeep" })
	if i < 0 || hasKey(x.own, "BackupKeep") {
		return
	}
	for _, volume := range slices.Sorted(maps.Keys(x.inherited)) {
		isSchedule := func(l line) bool { return l.Key == "Backup" && l.Value != unit.NoBackup }
		asksForBackups := slices.ContainsFunc(slices.Concat(x.own, x.inherited[volume]), isSchedule)
		if asksForBackups && !hasKey(x.inherited[volume], "BackupKeep") {
			x.p.fail(merged[i].place, fmt.Sprintf("it would also delete backups of %s, another volume of the service %s", volume, x.serviceName),
				"give them the same value, or set it in the x-cluster of the service")
		}
	}
}

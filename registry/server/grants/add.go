package grants

import (
	"net"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// planAddition gives a set all that is asked, or nothing.
func planAddition(p *status.Snapshot, asked appcalls.Grant) (*plan, error) {
	pl, err := newPlan(p, asked.Set, asked.GrantItems)
	if err != nil {
		return nil, err
	}
	if err := pl.addPorts(); err != nil {
		return nil, err
	}
	for _, name := range pl.volumes {
		if err := pl.addVolume(name); err != nil {
			return nil, err
		}
	}
	for _, name := range pl.secrets {
		if err := pl.addSecret(name); err != nil {
			return nil, err
		}
	}
	if err := pl.addFrontends(); err != nil {
		return nil, err
	}
	pl.setLimits(asked)
	if err := pl.addPolicy(asked.Policy); err != nil {
		return nil, err
	}
	return pl.finish(), nil
}

func (pl *plan) addPorts() error {
	has := appcalls.PortsOf(pl.record)
	added := pl.ports.Without(has)
	if len(added) == 0 {
		return nil
	}
	if own := added.Shared(ownPorts(pl.View)); len(own) > 0 {
		return api.Refused("port %s is used by clusterd itself; choose another port", own[0])
	}
	for other, rec := range registry.Under[string](pl.View, registry.GrantsPrefix) {
		record, err := registry.Decode[registry.Grant](rec)
		if err != nil {
			return err
		}
		if taken := added.Shared(appcalls.PortsOf(record)); len(taken) > 0 {
			return ownedError("port", taken[0].String(), other)
		}
	}
	for _, port := range added {
		if err := pl.checkUsers("port", port.String(), pl.users.ofPort(port)); err != nil {
			return err
		}
		pl.note("port", port.String())
	}
	pl.record.Ports = has.With(added).Records()
	// Two sets that get one port at the same moment write different records, so both write this one, too.
	pl.preconditions = append(pl.preconditions, pl.View.Unchanged(registry.PortOwnerKey))
	pl.put(registry.PortOwnerKey, &registry.Owner{Set: pl.set})
	return nil
}

// ownPorts are the ports of clusterd: those of its name server and its ingress, its default ones, which
// the next machine may have, and those that machines have instead.
func ownPorts(view registry.View) appcalls.Ports {
	numbers := map[uint16]bool{53: true, 7421: true, 7422: true, 7423: true, 7424: true, 7425: true, registry.CopiesPort: true}
	for rec := range view.Range(registry.Prefix(registry.MachinesPrefix)) {
		m, _ := registry.Decode[registry.Machine](rec)
		for _, address := range []string{m.GetApi(), m.GetGate(), m.GetEtcdPeer(), m.GetGossip()} {
			_, port, _ := net.SplitHostPort(address)
			if n, err := strconv.ParseUint(port, 10, 16); err == nil {
				numbers[uint16(n)] = true
			}
		}
	}
	own := appcalls.Ports{{Protocol: "tcp", Number: ingress.BackendsPort, Last: ingress.DivertedPort}}
	for n := range numbers {
		own = append(own, unit.Port{Protocol: "tcp", Number: n, Last: n}, unit.Port{Protocol: "udp", Number: n, Last: n})
	}
	return own
}

func (pl *plan) addVolume(name string) error {
	owner, _, err := readGuarded[registry.Owner](pl, registry.VolumeOwnerKey(name))
	switch {
	case err != nil || owner.Set == pl.set:
		return err
	case owner.Set != "":
		return api.Refused("volume %s belongs to application %s; to share it, give --external-volume %[1]s; to hand it over, take it back first: clusterctl grant remove --set %[2]s --volume %[1]s", name, owner.Set)
	}
	if err := pl.checkUsers("volume", name, pl.users.volumes[name]); err != nil {
		return err
	}
	if !pl.volumeExists(name) {
		pl.warn("no machine has a volume %s yet; the name is reserved for application %s", name, pl.set)
	}
	owner.Set, pl.has.Volumes = pl.set, append(pl.has.Volumes, name)
	pl.put(registry.VolumeOwnerKey(name), owner)
	pl.note("volume", name)
	return nil
}

func (pl *plan) volumeExists(name string) bool {
	for m := range registry.Under[registry.MachineID](pl.View, registry.MachinesPrefix) {
		if _, ok := pl.View.Get(registry.VolumeKey(m, name)); ok {
			return true
		}
	}
	return false
}

func (pl *plan) addSecret(name string) error {
	secret, found, err := readGuarded[registry.Secret](pl, registry.SecretKey(name))
	switch {
	case err != nil || secret.Set == pl.set:
		return err
	case !found:
		return api.NotFound("there is no secret %s; set it first: clusterctl secret set %[1]s", name)
	case secret.Set != "":
		return ownedError("secret", name, secret.Set)
	}
	schedule, _, err := readGuarded[registry.BackupSchedule](pl, registry.BackupScheduleKey)
	if err != nil {
		return err
	}
	if schedule.GetSecret() == name {
		return api.Refused("the secret %s says where the backups of the cluster go, so no deployer may have it; give the application another secret", name)
	}
	if registry.IsDNSSecret(pl.View, name) {
		return api.Refused("the secret %s has the credentials of the ingress's DNS provider, so no deployer may have it; give the application another secret", name)
	}
	if ownership.IsReservedSecret(pl.View, name) {
		return api.Refused("backups, logins or access rules rely on the secret %s, so no deployer may have it; to let the application use it unread, give --backup %[1]s or --route-option password=%[1]s", name)
	}
	if err := pl.checkUsers("secret", name, pl.users.secrets[name]); err != nil {
		return err
	}
	secret.Set, pl.has.Secrets = pl.set, append(pl.has.Secrets, name)
	pl.put(registry.SecretKey(name), secret)
	pl.note("secret", name)
	return nil
}

func ownedError(kind, name, owner string) error {
	return api.Refused("%s %s belongs to application %s; take it back first: clusterctl grant remove --set %[3]s --%[1]s %[4]s", kind, name, owner, appcalls.Quoted(name))
}

// checkUsers refuses what units of another set use. Units without a set are an operator's own,
// such as a backup job, and may share with a set.
func (pl *plan) checkUsers(kind, name string, all []user) error {
	for _, u := range all {
		if u.set != pl.set && u.set != "" {
			return api.Refused("%s %s is used by %s of application %s; change or destroy that first, or choose another %[1]s", kind, name, someOf(ofSet(all, u.set)), u.set)
		}
	}
	if loose := ofSet(all, ""); len(loose) > 0 {
		pl.warn("%s %s is also used outside any application, by %s", kind, name, someOf(loose))
	}
	return nil
}

func (pl *plan) setLimits(asked appcalls.Grant) {
	if asked.MemoryBytes == 0 && asked.CPUMillis == 0 {
		return
	}
	if asked.MemoryBytes > 0 && asked.MemoryBytes != pl.record.MemoryBytes {
		pl.record.MemoryBytes = asked.MemoryBytes
		pl.note("memory", strconv.FormatUint(asked.MemoryBytes, 10))
	}
	if asked.CPUMillis > 0 && asked.CPUMillis != pl.record.CpuMillis {
		pl.record.CpuMillis = asked.CPUMillis
		pl.note("cpus", appcalls.CPUsText(asked.CPUMillis))
	}
	pl.warnOfUnbounded(asked)
}

// warnOfUnbounded names the set's units that lack a limit of their own.
func (pl *plan) warnOfUnbounded(asked appcalls.Grant) {
	var unbounded []unit.Name
	byFile := map[string]unit.Unbounded{}
	for name, u := range pl.UnitRecords.Stored() {
		if u.Set != pl.set || name.IsTemplate() {
			continue
		}
		is, known := byFile[u.File]
		if !known {
			is = unboundedIn(name, pl.View.File(unit.Hash(u.File)))
			byFile[u.File] = is
		}
		if asked.MemoryBytes > 0 && is.Memory || asked.CPUMillis > 0 && is.CPU {
			unbounded = append(unbounded, name)
		}
	}
	if len(unbounded) > 0 {
		pl.warn("units without %s keep running, but are not placed anew: %s", limitKeys(asked), someOf(unbounded))
	}
}

func unboundedIn(name unit.Name, text []byte) unit.Unbounded {
	loaded, err := container.Load(name, text)
	if err != nil {
		return unit.Unbounded{} // such a unit doesn't run
	}
	needs, _ := loaded.File.Resources(name) // nor does one with this error
	return loaded.File.Unbounded(name, needs)
}

func limitKeys(asked appcalls.Grant) string {
	var keys []string
	if asked.MemoryBytes > 0 {
		keys = append(keys, "MemoryMax=")
	}
	if asked.CPUMillis > 0 {
		keys = append(keys, "CPUQuota=")
	}
	return strings.Join(keys, " or ")
}

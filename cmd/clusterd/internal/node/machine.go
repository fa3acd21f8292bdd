package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/doctor"
	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/membership"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// errMoved is why everything that listens stops and starts again: this machine has
// another address. The agent hands over to itself, so that the machine isn't away
// meanwhile.
var errMoved = fmt.Errorf("this machine's address has changed: %w", agent.ErrHandover)

// publishAddress writes this control machine's address through the others' gates, until etcd
// has it. Its agent writes through its own member, and that member never hears from a
// leader that has also moved: each of the two looks for the other at the old address.
func (d *daemon) publishAddress(ctx context.Context) {
	peer := membership.PeerURL(d.id.HostPort(d.PeerPort))
	pause := 2 * time.Second // after most starts there is nothing to tell, and that is known by then
	if d.id.Moved {
		pause = 0
	}
	for ; backoff.Sleep(ctx, pause); pause = min(pause+200*time.Millisecond, 5*time.Second) {
		if id := d.id.Snapshot(); d.peers.Own().GetPeerUrl() == peer || !id.HasMember(d.Config) {
			return
		}
		err := d.writeAddress(ctx)
		if err == nil {
			return
		}
		d.log.Debug("new address not announced through other control machines", "error", err)
	}
}

func (d *daemon) writeAddress(ctx context.Context) error {
	gates := d.peers.OtherGates()
	if len(gates) == 0 {
		return errors.New("no other control machine is known")
	}
	store, conn, err := d.id.Dial(gates)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, member.RecordMax)
	defer cancel()
	key := registry.MachineKey(d.id.Machine)
	found, err := store.Range(ctx, registry.Single(key))
	if err != nil || len(found.Records) == 0 { // without a record, it was removed
		return err
	}
	known, err := registry.Decode[registry.Machine](found.Records[0])
	if err != nil || known.Address == d.id.Address {
		return err
	}
	// checkNotClone may have got no answer in time, and a clone's address is not the machine's.
	held, err := store.Range(ctx, registry.Single(registry.AliveKey(d.id.Machine)))
	if err != nil {
		return err
	}
	for _, rec := range held.Records {
		if alive, err := registry.Decode[registry.Alive](rec); err == nil && alive.Incarnation != d.bootID {
			return agent.ErrDuplicate
		}
	}
	is, err := d.record(true)
	if err != nil {
		return err
	}
	known.Address, known.Api, known.Gate, known.Gossip, known.EtcdPeer = is.Address, is.Api, is.Gate, is.Gossip, is.EtcdPeer
	_, err = store.Commit(ctx, []registry.Precondition{{Key: key, Modified: found.Records[0].Modified}}, []registry.Op{{Key: key, Value: registry.Encode(known)}})
	return err
}

func moved(ctx context.Context) bool { return errors.Is(context.Cause(ctx), errMoved) }

// leaveGossip says good-bye, unless watchAddress has.
func (d *daemon) leaveGossip() error {
	if d.gossip.Moved() {
		return nil
	}
	return d.gossip.Leave(time.Second)
}

// watchAddress calls stop once this machine is to be known by another address.
func (d *daemon) watchAddress(ctx context.Context, stop context.CancelCauseFunc) {
	if !d.id.AwaitMove(ctx, d.Config, d.log) {
		return
	}
	stop(errMoved)
	// At once: when the others have called it dead, they wait before they believe another address.
	if err := d.gossip.Move(time.Second); err != nil {
		d.log.Debug("leaving the gossip group failed", "error", err)
	}
}

// watchOwnAddresses gives the machine's own addresses to its agent, and keeps them for the next one.
func (d *daemon) watchOwnAddresses(ctx context.Context) {
	err := machine.WatchAddresses(ctx, func(addresses, noCarrier []string, links string) {
		d.links.Store(&links)
		d.noCarrier.Store(&noCarrier)
		d.network.Addresses.Store(&addresses)
		d.reportNetwork()
	})
	if err != nil {
		d.log.Warn("new addresses of this machine are not reported until clusterd restarts", "error", err)
	}
}

// checkNotClone returns agent.ErrDuplicate when this machine is a clone of one that runs. It
// is asked before gossip and the etcd member begin: both would speak in the original's name.
func (d *daemon) checkNotClone(ctx context.Context) error {
	others := d.peers.OtherGates()
	if len(others) == 0 || len(d.EtcdEndpoints) > 0 {
		return nil // the agent finds it out
	}
	d.server.SetOrdinary(!d.id.HasMember(d.Config))
	defer d.server.SetOrdinary(false)
	store, conn, err := d.id.Dial(others)
	if err != nil {
		return err
	}
	defer conn.Close()
	silence := member.RecordMax
	if d.id.Moved { // most clones have moved; a machine that only lost power has not
		silence = 2 * d.MachineLease
	}
	return agent.CheckIdentity(ctx, agent.Config{
		Store: store, ID: d.id.Machine, Incarnation: d.bootID, RunDir: d.RunDir, LeaseTTL: d.MachineLease, LeaseLeft: store.LeaseLeft,
	}, silence)
}

// stayClone is all that clusterd does on a clone. It doesn't take over when the original is
// gone: that may be a reboot.
func (d *daemon) stayClone(ctx context.Context, why error) {
	const fix = "to give it its own identity: " + api.OwnIdentity + "; if the original is permanently off: systemctl restart clusterd"
	d.log.Error("this machine is a clone, and stays out of the cluster; "+fix, "error", why)
	is := "a clone: " + why.Error()
	d.saveTrouble(is+"; "+fix, doctor.Clone(is, fix))
	notifySystemd(d.log, "STATUS="+is+"; "+fix)
	d.certificates.AwaitJoin(ctx)
}

// saveTrouble tells doctor what a status line means.
func (d *daemon) saveTrouble(status string, f doctor.Finding) {
	if !hostsServices() { // only systemd keeps a status line
		return
	}
	if err := doctor.SaveTrouble(status, f); err != nil {
		d.log.Debug("status not saved for doctor", "error", err)
	}
}

// stayRemoved is all that clusterd does on a machine that was removed: it says so, and
// ends once the machine has joined again, for systemd to start it again.
func (d *daemon) stayRemoved(ctx context.Context) {
	d.log.Warn("this machine was removed from the cluster; to bring it back: " + pki.TokenCommand(d.id.IsWorker()) + " on a control machine, then clusterd join TOKEN here")
	notifySystemd(d.log, "STATUS=removed from the cluster; join it again: clusterd join TOKEN")
	if !d.certificates.JoinedAgain() {
		d.learner.Discard()
		d.certificates.DropControlKeys()
		if err := d.proxy.Uninstall(); err != nil {
			d.log.Error("the proxy of the ingress stays until clusterd is restarted", "error", err)
		}
	}
	d.certificates.AwaitJoin(ctx)
}

const (
	// needsEach is how often this machine's system is asked whether it wants a reboot.
	needsEach = 10 * time.Second
	// needsProgramEach is how often a program is asked that: the program looks at all processes.
	needsProgramEach = 10 * time.Minute
)

// watchReboots tells the cluster when this machine's system wants a reboot, and whether it
// may have that now.
func (d *daemon) watchReboots(ctx context.Context) {
	var asked time.Time
	said := ""
	var told *agent.Agent // each role of the machine has its own agent
	for last := (agent.RebootWish{}); ; {
		now := time.Now()
		if now.Sub(asked) >= needsProgramEach {
			asked, said = now, machine.NeedsRestarting(ctx)
		}
		wish := agent.RebootWish{Why: cmp.Or(machine.RebootNeeded(""), machine.MarkedForReboot(d.RebootFile), said)}
		wish.Now = wish.Why != "" && d.RebootWhen == config.RebootWhenNeeded && d.RebootWindow.Open(now)
		if a := d.agent.Load(); a != nil && (wish != last || a != told && wish.Why != "") {
			a.SetRebootWish(wish)
			last, told = wish, a
		}
		if !backoff.Sleep(ctx, needsEach) {
			return
		}
	}
}

func (d *daemon) removeImportLeftovers(ctx context.Context) {
	if err := d.volumes.RemoveLeftovers(ctx); err != nil && ctx.Err() == nil {
		d.log.Warn("rest of an interrupted volume import not removed", "error", err)
	}
}

// migrateWait keeps a hung disk from holding up the machine's heartbeat for long.
const migrateWait = 10 * time.Second

// migrateFiles precedes the agent. A failure stops no unit, and the next start tries again.
func (d *daemon) migrateFiles(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, migrateWait)
	defer cancel()
	mayDowngrade := version.Number(d.id.Snapshot().MinVersion) < version.Current
	if err := d.volumes.Migrate(ctx, d.DataDir, mayDowngrade); err != nil {
		d.log.Warn("files of an earlier release not converted", "error", err)
	}
}

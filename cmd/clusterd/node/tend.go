package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/etcd"
)

// errResume ends the ordinary role, so that the member is started with the data it has.
var errResume = errors.New("this machine's etcd member is tried again")

// tendMember takes the next step about this machine's etcd member, and returns the member
// if that step started a new one.
func (d *daemon) tendMember(ctx context.Context, read bool, own *registry.Member) (*etcd.Member, error) {
	f, dir := d.memberFault(), etcdDir(d.DataDir)
	if f.any() && f.why == "" && time.Since(f.since) > leaveLimit {
		f.why = "it has ended by itself"
		d.setFault(f)
	}
	sight := memberSight{read: read, own: own, hasData: etcd.Initialised(dir), hasRoom: d.hasRoom(f.room), fault: f, now: time.Now()}
	switch sight.next() {
	case stepNoRoom:
		d.setFault(fault{why: diskFull, since: f.since, room: f.room})
	case stepJoin:
		d.setFault(fault{lost: f.lost, since: f.since, tries: f.tries + 1})
		member, err := d.joinMembers(ctx, own)
		if err != nil && f.tries >= joinTries {
			d.setFault(faultOf(err.Error(), time.Now()))
		}
		return member, err
	case stepResume:
		if f.why == diskFull {
			d.log.Info("the etcd member is started again", d.event("has room for its etcd member again")...)
		}
		d.setFault(fault{})
		return nil, errResume
	case stepGiveUp:
		if !sight.hasData {
			f = faultOf("its data is gone", sight.now)
		}
		f.lost = own.EtcdId
		d.setFault(f)
	case stepPutAside:
		aside, err := putAside(dir)
		if err != nil { // so that another machine takes its place
			d.setFault(faultOf(err.Error(), sight.now))
			return nil, err
		}
		d.log.Warn("not an etcd member any more", "data", aside)
		d.setFault(fault{lost: f.lost, since: sight.now})
		return d.tendMember(ctx, read, own)
	case stepForget:
		d.setFault(fault{})
		return nil, d.stepDown(sight.now)
	case stepOrdinary:
		return nil, d.stepDown(sight.now)
	}
	return nil, nil
}

// resumeMember starts this machine's etcd member with the data it has. With a fault, the
// machine is an ordinary one until that is to be tried again, or it has a new member.
func (d *daemon) resumeMember(ctx context.Context) (*etcd.Member, error) {
	switch {
	case d.memberFault().any():
	case !d.hasRoom(0): // etcd would end the whole process
		d.setFault(fault{why: diskFull, since: time.Now()})
	default:
		member, err := d.startMember(ctx, nil)
		var network *net.OpError // says nothing against its data
		if err == nil || ctx.Err() != nil || errors.As(err, &network) {
			return member, err
		}
		d.setFault(faultOf(err.Error(), time.Now()))
	}
	if len(d.gates()) == 0 { // the cluster has not begun yet
		return nil, fmt.Errorf("start the etcd member in %s: %s", d.DataDir, d.memberFault().why)
	}
	return d.ordinary(ctx)
}

func (d *daemon) memberFault() fault {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fault
}

func (d *daemon) setFault(f fault) {
	d.mu.Lock()
	was := d.fault
	d.fault = f
	d.mu.Unlock()
	if f.why != "" && f.why != was.why {
		d.log.Error("this control machine works without its etcd member; see clusterctl help registry", d.event("has no working etcd member: "+f.why)...)
	}
	if f != was {
		d.tellCondition()
	}
}

// event turns a log entry into an event about this machine, which clusterctl events shows.
func (d *daemon) event(state string) []any {
	return []any{"machine", d.id.Machine, "hostname", Hostname(), "state", state, registry.EventKey, registry.EventMachine}
}

func Hostname() string {
	name, _ := os.Hostname() // events show the machine's id without it
	return name
}

// tellCondition gives the agent what the cluster is to know of the member and the disk.
func (d *daemon) tellCondition() {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, noneAside := os.Stat(etcdDir(d.DataDir) + asideSuffix)
	if a := d.agent.Load(); a != nil {
		a.SetCondition(agent.Condition{MemberFault: d.fault.why, MemberLost: d.fault.lost, DiskPercent: d.diskPercent, WasControl: noneAside == nil})
	}
}

package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// askMembersEach is how often a control machine without a quorum asks the
// others whether it is still an etcd member.
const askMembersEach = 10 * time.Second

// watchMember ends this role when the etcd member has been removed. A member
// that was removed before it knew any peer is not told so, and would wait for a
// quorum forever, so it asks.
func (c *controller) watchMember(ctx context.Context) {
	tick := time.NewTicker(askMembersEach)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.ended:
			c.stop(errMemberEnded)
			return
		case <-tick.C:
		}
		if c.isMember == nil || c.conn.HasLeader() {
			continue
		}
		switch member, err := c.isMember(ctx); {
		case err != nil:
			c.log.Debug("no quorum, and no other control machine says why", "error", err)
		case !member && !c.conn.HasLeader(): // otherwise it was an election, and the answer needed this member's vote
			c.stop(errMemberEnded)
			return
		}
	}
}

// outvoted puts the data of this machine's etcd member aside when the other
// control machines say that it is no longer a member, as after it died while it
// was joining. The machine is an ordinary one then. Unless they say so, nothing
// is touched, and the error is returned.
func (d *daemon) outvoted(ctx context.Context, id uint64, ended error) error {
	member, err := d.isMember(ctx, id)
	if err != nil {
		return fmt.Errorf("%w: %w", ended, err)
	}
	if member {
		return ended
	}
	aside, err := putAside(etcdDir(d.DataDir))
	if err != nil {
		return fmt.Errorf("%w: %w", ended, err)
	}
	d.log.Warn("no etcd member any more: an ordinary machine now", "data", aside)
	return nil
}

const asideSuffix = ".removed"

// putAside renames the data of a removed etcd member. If that happens several times,
// only the last is kept.
func putAside(dir string) (aside string, err error) {
	if _, err := os.Stat(dir); err != nil {
		return "", err
	}
	aside = dir + asideSuffix
	return aside, errors.Join(os.RemoveAll(aside), os.Rename(dir, aside))
}

func (d *daemon) otherGates() []string {
	own := HostPort(d.id.Address, d.GatePort)
	return slices.DeleteFunc(d.gates(), func(gate string) bool { return gate == own })
}

// isMember asks the other control machines whether this one is the etcd member
// with this id. Only a registry that has a quorum answers.
func (d *daemon) isMember(ctx context.Context, id uint64) (bool, error) {
	others := d.otherGates()
	if len(others) == 0 {
		return false, errors.New("no other control machine is known")
	}
	found, err := d.id.ask(ctx, others, d.credentials, registry.Single(registry.MemberKey(d.id.Machine)))
	if errors.Is(err, registry.ErrRemoved) {
		return false, nil // any other refusal proves nothing
	}
	if err != nil {
		return false, err
	}
	for _, rec := range found.Records {
		m, err := registry.Decode[registry.Member](rec)
		if err != nil || m.GetEtcdId() == id || m.GetEtcdId() == 0 {
			return true, nil // if in doubt, it is a member
		}
	}
	return false, nil
}
